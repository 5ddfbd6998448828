package transport

import (
	"io"
	"slices"

	"github.com/hashicorp/raft"
)

// raft deletes its whole log when it installs a snapshot, including the entries after the snapshot. A snapshot that the network
// delivers late would thus roll the state back, and delete entries that the leader has counted towards a commit. The Guard therefore
// acknowledges such a snapshot without passing it to raft.

// entryID identifies a log entry.
type entryID struct{ index, term uint64 }

// skipSnapshot acknowledges a snapshot without installing it, if this server already has every entry that the snapshot covers.
// It reports whether it skipped the snapshot.
func (d *Guard) skipSnapshot(call raft.RPC, in *raft.InstallSnapshotRequest) bool {
	index := d.cfg.Matched(in.Term)
	if index == 0 || index < in.LastLogIndex {
		return false
	}
	d.matched = entryID{index, in.Term}
	if !d.cfg.Run(func() {
		_, err := io.Copy(io.Discard, call.Reader)
		call.Respond(&raft.InstallSnapshotResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: in.ProtocolVersion}, Term: in.Term, Success: err == nil}, err)
	}) {
		respondError(call, raft.ErrTransportShutdown)
	}
	return true
}

// skipEntries removes the entries that this server had when it skipped a snapshot. The leader continues from the end of that snapshot,
// and raft would reject that position if it is no longer in the log.
func (d *Guard) skipEntries(in *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if in.Term != d.matched.term || in.PrevLogEntry == 0 || in.PrevLogEntry >= d.matched.index {
		return in
	}
	out := *in
	out.PrevLogEntry, out.PrevLogTerm = d.matched.index, d.matched.term
	out.Entries = slices.DeleteFunc(slices.Clone(in.Entries), func(e *raft.Log) bool { return e.Index <= d.matched.index })
	return &out
}
