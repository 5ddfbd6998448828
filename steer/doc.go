// Package steer divides the traffic of a name among its instances. DNS, prepared queries, the mesh proxy and
// "consul explain" all call it, so that they agree on the shares, and on what to do when a datacenter is stale, lost
// or unknown. It does no I/O and reads no clock.
//
// A name has one leg, or several if its policy splits it. A leg has a target and further ones for failover. The
// instances of these targets form levels, each of which keeps a part of what reaches it and passes the rest on.
package steer
