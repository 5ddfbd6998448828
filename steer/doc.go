// Package steer divides the traffic of a name among its instances. DNS, prepared queries, the mesh proxy and "consul explain" all
// call it, so that they agree on the traffic shares, and on what to do when a datacenter is stale, lost or unknown. It does no I/O
// and reads no clock.
//
// A traffic policy may split a name's traffic into several legs; otherwise there is one leg. Each leg has a first target and
// optional failover targets. A leg's instances are grouped into locality levels: the client's node, its zone, its region, the rest
// of the datacenter, and then each failover target. Each level keeps a fraction of the traffic that reaches it, and spills the rest
// to the next level.
package steer
