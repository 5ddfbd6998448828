// Package store replicates a datacenter's state. It wraps package state in a hashicorp/raft node and
// manages that node's log, snapshots, membership and leadership. Package fsm defines and applies the
// log commands, and package disklog manages the files.
//
// Apply writes a command to the log. Once it is committed, every server applies it in the same
// order. Reads use State directly, and are linearizable after VerifyLeader.
//
// Servers are identified by node ID. Deps.Address returns their current addresses from the gossip
// pool, and raft's configuration stores only the last known ones, so all servers may restart with
// new addresses. A cluster is bootstrapped either by a single server (Config.Bootstrap) or jointly
// by the expected number of servers (Config.Expect; see Bootstrapper and pledge.go). It starts empty
// or from an archive (seed.go). The leader adds later servers (Members), and Autopilot promotes them.
// Autopilot removes a dead voter only when it was replaced (size.go), and no removal ends the quorum (removal.go).
//
// Files in <data_dir>/raft:
//
//	lock        keeps a second process out of the directory
//	cluster     the cluster's ID, created at the first start of a single server
//	pledge      the promise this server made to other servers during the bootstrap
//	members     the cluster's servers, needed when the log is corrupt
//	mark        the highest acknowledged index (disklog.Mark)
//	wal/        the log segments (hashicorp/raft-wal) and their meta file
//	snapshots/  one file per snapshot
//	peers.json  written by Recovery or an operator to replace the server list; used once
//
// Everything is verified when read: log entries, the meta file and snapshot chunks. Corrupt data is
// never used or silently repaired. A single server fails to open, or reports the error through
// Failed, naming the file and the remedy; nothing is deleted. A server in a larger cluster is first
// demoted to a non-voter, then deletes its data and refetches the state (see repair.go).
//
// While its disk is hung or full, a server does not participate in the cluster (disklog.Gate).
//
// If a server's bootstrap was interrupted and the other servers formed a different cluster, it joins
// that cluster (see orphan.go). Followers detect a dead leader as early as raft's rules allow (see
// election.go). After a long downtime, which <data_dir>/server_metadata.json tells, a server stays out
// of elections while other servers may have replaced it (see downtime.go). A leader whose transfer of
// leadership does not end restarts its raft (see restart.go).
//
// The package does not authorize writes or implement the server's leader tasks; it runs those tasks
// with a context that is cancelled when leadership is lost. It opens no ports, and uses the
// transport it is given.
package store
