// Package transport carries raft messages between servers, and works around the limits of hashicorp/raft without forking it.
//
// New returns the network transport. Each connection identifies its intended server by node ID, so that another server at a reused
// address can reject it. Guard wraps that transport and sees every message in both directions. It sends to each server's current
// address. While the disk accepts no writes, it neither sends nor delivers log entries, heartbeats, snapshots or vote requests.
//
// The invariant is that a workaround never acknowledges an entry that this server lacks. Most workarounds only delay or reject a
// message, which raft must tolerate from any network.
//
// # The read lease and the age of a state
//
// Package store explains both. raft offers no hooks for them, so Guard supplies the events:
//
//   - It reports each incoming AppendEntries message before raft sees it (Elections.Received), which extends the follower's promise
//     not to vote. It also reports the message's commit index (Config.Committed), from which the follower derives its age.
//   - It reports the send time of each acknowledged heartbeat (Elections.Answered), which extends the leader's lease.
//   - It sends no vote request while this server's promise holds, and passes incoming requests through Config.Votes, which also
//     enforces the promises of a bootstrap. A leadership transfer is exempt from the lease, so Guard revokes the lease first.
//   - It removes the commit index from the messages of a leader that may have been replaced (Config.Outdated).
//
// # Two histories
//
// A leader's lineage travels with its messages, and Histories may refuse a message before raft sees it (histories.go).
//
// # Workarounds
//
//   - raft sends an empty message every few milliseconds, even in an idle cluster. The pipeline delays a message that repeats the
//     previous one, until the log grows or IdleInterval has passed (idle.go). After a pause, it first sends more than twice Series
//     messages without delay, because the follower does not trust the first Series messages.
//   - raft backs off for up to 10 s while a follower is down, so a follower that returns would serve its old state for that long.
//     Guard redials every 200 ms instead (redial.go).
//   - raft deletes its whole log when it installs a snapshot, even one that arrives late. Guard acknowledges a snapshot without
//     installing it if the log already covers it, and then trims the entries that the leader sends again (needless.go).
//   - raft handles heartbeats outside its main loop, where a change of term races with a deposed leader's writes. Guard sends a
//     heartbeat to the main loop unless this server is already a follower in the heartbeat's term (Guard.SetHeartbeatHandler).
//   - raft stops reading a pipeline's responses after a rejection, so a full pipeline blocks forever. Guard closes a pipeline that
//     blocks for 2 s, and closes all pipelines before a shutdown (Guard.ClosePipelines).
//
// For example, a leader sends a snapshot at index 100, and the network delays it. Meanwhile the follower catches up to index 120 from
// the same leader, which counts those entries as replicated. Installing the snapshot would delete entries 101 to 120. Guard reports
// success instead, and the follower keeps its log.
package transport
