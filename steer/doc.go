// Package steer chooses among the targets of a name. DNS, prepared queries, the mesh proxy and
// "consul explain" all call it, so that they agree on what to do when a datacenter is stale, lost
// or unknown. It does no I/O and reads no clock.
package steer
