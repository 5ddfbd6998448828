// Package pools joins an agent's two gossip pools. It opens the LAN pool and, on a server, the WAN pool, and gives
// the router their servers. It also answers what concerns both: members, keys, coordinates and the list of datacenters.
// A client agent gets that list from its servers.
//
// The methods work before Open, because a server answers DNS while it still replays its log.
package pools
