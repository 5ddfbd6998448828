// Package leader implements the background tasks of a datacenter's leader. Each task runs until
// its context is canceled on loss of leadership, and starts afresh on the next leader.
//
// Reconciler syncs the catalog and the raft configuration with the gossip pool, Leases expires
// sessions, and Janitor expires lock delays and deletes tombstones.
package leader
