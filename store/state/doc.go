// Package state keeps a datacenter's replicated tables in memory (nodes, services, checks, keys,
// ACLs and so on), along with the change indexes that blocking queries compare.
//
// Tables are multi-version (hashicorp/go-memdb): a reader sees one committed state and never waits
// for a writer. The only writer is the raft FSM, which calls Begin with the index of a log entry.
// Each transaction's changes are sent to the feed as one changefeed.Batch, in commit order.
//
// The package does no I/O, reads no clock and logs nothing, so the same entries produce the same
// state on every server. It does not authorize reads. Returned records are shared with the state
// and must not be modified.
//
// To add a table, define its constructor in a new file and list it in the tables function.
package state
