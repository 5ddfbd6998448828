// Package wan manages the gossip pool that connects servers across datacenters. A server in the pool brings in the other servers
// from its datacenter and estimates the round-trip time to each datacenter. It keeps the servers of other datacenters on disk, and
// lists them as failed after a restart until it finds them again. A removed datacenter stays excluded until an operator joins it
// again. If two clusters have the same datacenter name, the cluster that was known first stays in use (choice.go).
//
// Client agents are not members of this pool. Package federation routes calls between datacenters.
package wan
