// Package checkpoint compares the servers' states. It detects what on-disk checksums cannot: a
// flipped bit in memory, or a software bug.
//
// The leader periodically writes a checkpoint to the log. In the background, every server computes
// a checksum of its state as of that entry, and the leader collects the checksums. A server whose
// checksum differs from that of a majority of all voters has diverged, even if it is the leader:
//
//   - If the leader agrees with the majority, it writes the majority's checksum to the log. Diverged
//     servers then repair themselves one at a time, as they would after disk corruption. The verdict
//     travels in the log, not in a message, so that only a leader can make a server delete its data.
//   - If the leader has diverged, it transfers leadership to a server in the majority. The new leader
//     compares again, and the former leader repairs itself.
//   - If there is no majority, no server repairs itself, and the leader logs which servers and tables
//     differ.
//
// Checksums from different program versions are not compared, because one version may have record
// fields that the other does not know.
package checkpoint
