// Package store replicates the state of a datacenter: it runs a hashicorp/raft node with its
// log, snapshots, members and leadership around package state. Package fsm defines and applies
// the log's commands, package disklog has the files.
//
// Apply writes a command to the log. Once it is committed, every server applies it in the same
// order. Reads use State directly, and are linearizable after VerifyLeader.
//
// Servers are identified by node ID. Deps.Address returns their current addresses from the
// gossip pool, and raft's configuration only has the last known ones, so all servers may
// restart with new addresses. A cluster is bootstrapped by a single server (Config.Bootstrap),
// or by the expected number of servers together (Config.Expect, Bootstrapper, with the rules in
// pledge.go), empty or from an archive (seed.go). The leader adds later servers (Members), and
// Autopilot promotes them.
//
// Files below <data_dir>/raft:
//
//	lock          one process at a time
//	cluster       the cluster's ID, created at the first start of a single server
//	pledge        what this server has promised to servers that bootstrap a cluster
//	members       the servers of the cluster, needed when the log is damaged
//	mark          the highest index that was acknowledged (disklog.Mark)
//	wal/          the log's segments (hashicorp/raft-wal) and their meta file
//	snapshots/    one file for each snapshot
//	peers.json    written by Recovery or an operator to replace the list of servers, used once
//
// Everything that is read is verified: each log entry, the meta file, each chunk of a snapshot.
// Damaged data are never used and never repaired silently. A single server does not open, or
// Failed reports the error, with the name of the file and what to do; nothing is deleted. One
// of several servers first gives up its vote, then deletes its data and copies the state from
// the others (see repair.go).
//
// While the disk hangs or is full, a server takes no part in the cluster (disklog.Gate).
//
// A server whose bootstrap was interrupted while the others bootstrapped another cluster joins
// them (see orphan.go). Followers detect a dead leader as early as raft's rules allow (see
// election.go).
//
// The package does not authorize writes and has no duties of a leader: it passes a context to
// those functions that ends with the leadership. It opens no ports, but uses the given
// transport.
package store
