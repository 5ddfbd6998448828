// Package store replicates a datacenter's state. It wraps package state in a hashicorp/raft node and
// manages that node's log, snapshots, membership and leadership. Package fsm defines and applies the
// log commands, and package disklog manages the files.
//
// Apply writes a command to the log. Once it is committed, every server applies it in the same
// order. Reads use State directly, and are linearizable after VerifyLeader.
//
// Servers are identified by node ID. Deps.Address returns their current addresses from the gossip
// pool, and raft's configuration stores only the last known ones, so all servers may restart with
// new addresses, also each other's (addresses.go). A cluster is bootstrapped either by a single server (Config.Bootstrap) or jointly
// by the expected number of servers (Config.Expect; see Bootstrapper and pledge.go). It starts empty
// or from an archive (seed.go), and never empty beside data that a founder has met (survivors.go).
// The leader adds later servers (Members), and Autopilot promotes them.
// Autopilot removes a dead voter only when it was replaced (size.go), and no removal ends the quorum (removal.go).
//
// Files in <data_dir>/raft:
//
//	lock        keeps a second process out of the directory
//	cluster     the cluster's ID, created at the first start of a single server
//	pledge      the promise this server made to other servers during the bootstrap
//	members     the cluster's servers, needed when the log is corrupt
//	mark        the highest acknowledged index (disklog.Mark)
//	lineage     a summary of the compacted log (lineage.go)
//	dropped     exists while this server recovers from giving way to another history (dropped.go)
//	redundant   the saved histories that hold no lost write; earlier releases ignore it (dropped.go)
//	stopped     exists while this server waits for the servers of a later history (stopped.go)
//	paused      exists while this server waits for an operator to choose a history (stopped.go)
//	dismissed   the servers with another history that an operator has removed (stopped.go)
//	salvaged    exists while DNS answers come from damaged data that await their repair (repair.go)
//	wal/        the log segments (hashicorp/raft-wal) and their meta file
//	snapshots/  one file per snapshot
//	peers.json  written by Recovery or an operator to replace the server list; used once (peers_look.go)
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
// A disk that was put back, or a recovery, can lead to a second history. The servers keep the two apart. One side saves its state and
// gives way, or the servers stop until an operator decides (see forks.go and docs/internals/old-disks.md).
//
// The package does not authorize writes or implement the server's leader tasks; it runs those tasks
// with a context that is cancelled when leadership is lost. It opens no ports, and uses the
// transport it is given.
//
// # The read lease (lease.go)
//
// A leader that was partitioned or paused may have been replaced without knowing it, and would then serve old data. Asking a
// majority before each read prevents that, but costs a round trip. The lease saves the round trip. Its invariant is that no other
// server can be elected while the lease holds. All durations below are for raft_multiplier 1.
//
// A follower promises not to grant or request a vote for 700 ms after each AppendEntries message from its leader. It makes the same
// promise when it starts, because it may have forgotten an earlier one. The leader's lease ends 650 ms after it sent the newest
// heartbeat that a majority of voters has acknowledged. The other 50 ms allow for clock drift. A leader is in one of four states:
//
//   - Not established: it has not yet applied the entries of earlier terms, so it has no lease.
//   - Held: Store.HasLease is true, and a default read uses the local state. The caller checks again after the read.
//   - Expired: a read must call Store.VerifyLeader. The next heartbeat that a majority acknowledges renews the lease.
//   - Revoked: it has asked another server to take over. That election ignores the promises, so the leader takes no more leases
//     in this term, even if the transfer fails.
//
// A consistent read always calls VerifyLeader. A sole voter renews its lease without heartbeats. A voter whose release makes no
// promises does not count towards the lease. No lease holds while the leader's disk is hung or full.
//
// For example, the leader of three servers sends a heartbeat at 0 ms. One follower receives it at 100 ms, the reply arrives at
// 200 ms, and then the leader is cut off. The lease ends at 650 ms, and that follower does not vote before 800 ms.
//
// # The age of a state (age.go)
//
// A stale read must report how old its data can be, and max_stale limits that age. raft's last contact is no such measure: after a
// partition, heartbeats arrive long before the missing entries. The invariant of Store.Age is that the state includes every write
// that was committed more than Age ago, apart from the transit time of one message.
//
//   - A server that no leader has confirmed since its start has UnknownAge.
//   - A leader has age 0 while a majority has confirmed it within the length of a lease. After that, its age counts from the
//     sending of the last heartbeat that a majority acknowledged.
//   - A follower notes the commit index and the arrival time of a leader's message. Once it has applied that index, its age counts
//     from that time. Its age is never less than the time since raft's last contact.
//
// Two rules keep a follower from trusting an old commit index. First, TCP may deliver old messages after a partition. So after a
// pause of more than a second, the follower does not count the first eight messages. Second, the leader may have been replaced. So
// a leader that has been unconfirmed for a second longer than its lease sends no commit index. Package transport does its part of
// both rules.
//
// For example, a follower is cut off for 60 s. Its age stays above 60 s when the heartbeats return. The ninth message with a commit
// index announces index 500, and the follower applies that entry 2 s later. Its age is then 2 s, and falls further with the next
// message. In an idle cluster, a follower's age is at most about 300 ms.
package store
