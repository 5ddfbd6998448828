// Package pools manages an agent's two gossip pools. It opens the LAN pool and, on a server, the WAN pool, and passes their servers
// to the router. It also provides the operations that span both pools: members, keys, coordinates and the list of datacenters. A
// client agent gets the list of datacenters from its servers.
//
// The methods work before Open, because a server answers DNS while it is still replaying its raft log.
package pools
