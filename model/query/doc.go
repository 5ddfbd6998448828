// Package query defines prepared queries. It validates them, renders templates, selects instances,
// and plans failover to remote datacenters.
//
// The caller provides the definitions, instances and datacenters. The package does no I/O and never
// reads the clock.
package query
