package metrics

import "strings"

// Libraries returns the metrics that raft, raft-wal, serf and memberlist report.
// A part of a name in angle brackets is variable.
func Libraries() []Definition { return libraries }

// libraries lists the library metrics, sorted by name. For serf and memberlist, the "network"
// label identifies the gossip pool.
var libraries = []Definition{
	{"memberlist.degraded.probe", "counter", "probes", "network",
		"Probes made at a longer interval because this agent's own health score is bad."},
	{"memberlist.degraded.timeout", "counter", "members", "network",
		"Members declared dead at the suspicion timeout without enough confirmations by others."},
	{"memberlist.gossip", "timer", "ms", "network", "Duration of gossip rounds."},
	{"memberlist.health.score", "gauge", "score", "network", "Health score of this agent: 0 is healthy, higher is worse."},
	{"memberlist.msg.alive", "counter", "messages", "network", "Messages reporting that a member is alive."},
	{"memberlist.msg.dead", "counter", "messages", "network", "Messages reporting that a member is dead."},
	{"memberlist.msg.suspect", "counter", "messages", "network", "Messages reporting that a member may be dead."},
	{"memberlist.node.instances", "gauge", "members", "network,node_state", "Members by state."},
	{"memberlist.probeNode", "timer", "ms", "network", "Time taken to probe a member."},
	{"memberlist.pushPullNode", "timer", "ms", "network", "Duration of full state exchanges with a member."},
	{"memberlist.queue.broadcasts", "timer", "messages", "network", "Messages in the broadcast queue."},
	{"memberlist.size.local", "gauge", "bytes", "network", "Size of the state sent in the last full exchange."},
	{"memberlist.size.remote", "timer", "bytes", "network", "Size of the states received in full exchanges."},
	{"memberlist.tcp.accept", "counter", "connections", "network", "Gossip connections accepted."},
	{"memberlist.tcp.connect", "counter", "connections", "network", "Gossip connections opened."},
	{"memberlist.tcp.sent", "counter", "bytes", "network", "Bytes of gossip sent over TCP."},
	{"memberlist.udp.received", "counter", "bytes", "network", "Bytes of gossip received over UDP."},
	{"memberlist.udp.sent", "counter", "bytes", "network", "Bytes of gossip sent over UDP."},
	{"raft.apply", "counter", "entries", "", "Changes submitted to this server as leader."},
	{"raft.barrier", "counter", "barriers", "", "Barriers issued; each waits until all earlier entries are applied."},
	{"raft.candidate.electSelf", "timer", "ms", "", "Duration of requests for votes."},
	{"raft.candidate.preElectSelf", "timer", "ms", "", "Duration of requests for pre-votes."},
	{"raft.commitNumLogs", "gauge", "entries", "", "Entries in the last batch of committed entries."},
	{"raft.commitTime", "timer", "ms", "", "Time from an entry's submission to its commit, on the leader."},
	{"raft.compactLogs", "timer", "ms", "", "Duration of log truncations after a snapshot."},
	{"raft.fsm.apply", "timer", "ms", "", "Time taken to apply single entries to the state."},
	{"raft.fsm.applyBatch", "timer", "ms", "", "Time taken to apply batches of entries to the state."},
	{"raft.fsm.applyBatchNum", "timer", "entries", "", "Entries in a batch."},
	{"raft.fsm.enqueue", "timer", "ms", "", "Time that batches waited to be applied."},
	{"raft.fsm.lastRestoreDuration", "gauge", "ms", "", "Duration of the last snapshot restore."},
	{"raft.fsm.restore", "timer", "ms", "", "Time taken to restore a snapshot."},
	{"raft.fsm.snapshot", "timer", "ms", "", "How long taking a snapshot blocked changes to the state."},
	{"raft.fsm.store_config", "timer", "ms", "", "Time taken to store raft configuration changes."},
	{"raft.leader.dispatchLog", "timer", "ms", "", "Time taken to write entries to the leader's disk."},
	{"raft.leader.dispatchNumLogs", "gauge", "entries", "", "Entries in the leader's last write to disk."},
	{"raft.leader.lastContact", "timer", "ms", "", "Time since followers last answered the leader."},
	{"raft.leader.oldestLogAge", "gauge", "ms", "", "Age of the oldest entry in the leader's log."},
	{"raft.net.getRPCType", "timer", "ms", "", "Time taken to read the type of a raft request."},
	{"raft.net.rpcDecode", "timer", "ms", "rpcType", "Time taken to decode a raft request."},
	{"raft.net.rpcEnqueue", "timer", "ms", "rpcType", "Time taken to queue a raft request."},
	{"raft.net.rpcRespond", "timer", "ms", "rpcType", "Time from a raft request to its response."},
	{"raft.removeOldLogs", "timer", "ms", "", "Time taken to remove the whole log after a snapshot was restored."},
	{"raft.replication.appendEntries.logs", "counter", "entries", "peer_id", "Entries sent to a follower."},
	{"raft.replication.appendEntries.rpc", "timer", "ms", "peer_id", "Duration of requests that send entries to followers."},
	{"raft.replication.heartbeat", "timer", "ms", "peer_id", "Duration of heartbeats to followers."},
	{"raft.replication.installSnapshot", "timer", "ms", "peer_id", "Time taken to send snapshots to followers."},
	{"raft.restore", "counter", "restores", "", "Restores requested with consul snapshot restore."},
	{"raft.restoreUserSnapshot", "timer", "ms", "", "Duration of restores requested with consul snapshot restore."},
	{"raft.rpc.appendEntries", "timer", "ms", "", "Time taken to handle entries from the leader."},
	{"raft.rpc.appendEntries.processLogs", "timer", "ms", "", "Time taken to pass committed entries to the state."},
	{"raft.rpc.appendEntries.storeLogs", "timer", "ms", "", "Time taken to write entries from the leader to disk."},
	{"raft.rpc.installSnapshot", "timer", "ms", "", "Time taken to receive snapshots from the leader."},
	{"raft.rpc.processHeartbeat", "timer", "ms", "", "Time taken to answer heartbeats from the leader."},
	{"raft.rpc.requestPreVote", "timer", "ms", "", "Time taken to handle requests for pre-votes."},
	{"raft.rpc.requestVote", "timer", "ms", "", "Time taken to handle requests for votes."},
	{"raft.snapshot.create", "timer", "ms", "", "Time taken to create snapshot files."},
	{"raft.snapshot.persist", "timer", "ms", "", "Time taken to write snapshots."},
	{"raft.snapshot.takeSnapshot", "timer", "ms", "", "Total duration of snapshots."},
	{"raft.state.candidate", "counter", "times", "", "Times that this server became a candidate."},
	{"raft.state.follower", "counter", "times", "", "Times that this server became a follower."},
	{"raft.state.leader", "counter", "times", "", "Times that this server became leader."},
	{"raft.thread.fsm.saturation", "timer", "share", "", "Fraction of time, from 0 to 1, that raft's state machine goroutine was busy."},
	{"raft.thread.main.saturation", "timer", "share", "", "Fraction of time, from 0 to 1, that raft's main goroutine was busy."},
	{"raft.transition.heartbeat_timeout", "counter", "times", "",
		"Times that this server started an election because the leader's heartbeats stopped."},
	{"raft.transition.leader_lease_timeout", "counter", "times", "",
		"Times that this server stepped down because it could not reach a majority."},
	{"raft.verify_leader", "counter", "rounds", "", "Times that this server confirmed its leadership with a majority."},
	{"raft.wal.head_truncations", "counter", "entries", "", "Old entries removed from the log."},
	{"raft.wal.last_segment_age_seconds", "gauge", "s", "", "Time between the creation and the rotation of the last full log segment."},
	{"raft.wal.log_appends", "counter", "batches", "", "Batches of entries written to the log."},
	{"raft.wal.log_entries_read", "counter", "entries", "", "Entries read from the log."},
	{"raft.wal.log_entries_written", "counter", "entries", "", "Entries written to the log."},
	{"raft.wal.log_entry_bytes_read", "counter", "bytes", "", "Bytes of entries read from the log."},
	{"raft.wal.log_entry_bytes_written", "counter", "bytes", "", "Bytes of entries written to the log."},
	{"raft.wal.segment_rotations", "counter", "files", "", "Times that the log started a new segment."},
	{"raft.wal.stable_gets", "counter", "reads", "", "Reads of raft's term and vote."},
	{"raft.wal.stable_sets", "counter", "writes", "", "Writes of raft's term and vote."},
	{"raft.wal.tail_truncations", "counter", "entries", "",
		"Entries removed from the end of the log because they conflict with a new leader's."},
	{"serf.coordinate.adjustment-ms", "timer", "ms", "network", "Distance by which this agent's network coordinate moved."},
	{"serf.coordinate.rejected", "counter", "coordinates", "network", "Invalid network coordinates received."},
	{"serf.events", "counter", "events", "network", "User events."},
	{"serf.events.<name>", "counter", "events", "network", "User events by name."},
	{"serf.member.failed", "counter", "members", "network", "Members that failed."},
	{"serf.member.flap", "counter", "members", "network", "Members that failed and returned within a short time."},
	{"serf.member.join", "counter", "members", "network", "Members that joined."},
	{"serf.member.leave", "counter", "members", "network", "Members that left."},
	{"serf.member.left", "counter", "members", "network", "Members that left."},
	{"serf.member.update", "counter", "members", "network", "Members that changed their tags."},
	{"serf.msgs.received", "timer", "bytes", "network", "Size of received serf messages."},
	{"serf.msgs.sent", "timer", "bytes", "network", "Size of sent serf messages."},
	{"serf.queries", "counter", "queries", "network", "Serf queries."},
	{"serf.queries.<name>", "counter", "queries", "network", "Serf queries by name."},
	{"serf.query_acks", "counter", "answers", "network", "Acknowledgements of serf queries."},
	{"serf.query_duplicate_acks", "counter", "answers", "network", "Repeated acknowledgements of serf queries."},
	{"serf.query_duplicate_responses", "counter", "answers", "network", "Repeated responses to serf queries."},
	{"serf.query_responses", "counter", "answers", "network", "Responses to serf queries."},
	{"serf.queue.Event", "timer", "messages", "network", "User events in the broadcast queue."},
	{"serf.queue.Intent", "timer", "messages", "network", "Joins and leaves in the broadcast queue."},
	{"serf.queue.Query", "timer", "messages", "network", "Serf queries in the broadcast queue."},
	{"serf.snapshot.appendLine", "timer", "ms", "network", "Time taken to append a line to the file of known members."},
	{"serf.snapshot.compact", "timer", "ms", "network", "Time taken to compact the file of known members."},
}

// lasting reports whether name is a library gauge that is set only once and must not expire.
func lasting(name string) bool { return name == "raft.fsm.lastRestoreDuration" }

// Defined looks up a metric's definition by its unprefixed name.
func Defined(name string) (Definition, bool) {
	for _, list := range [][]Definition{definitions, libraries} {
		for _, d := range list {
			if variable := strings.IndexByte(d.Name, '<'); d.Name == name || (variable >= 0 && strings.HasPrefix(name, d.Name[:variable])) {
				return d, true
			}
		}
	}
	return Definition{}, false
}
