package store

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/model/lineage"
	"consul.internal/store/disklog"
)

const (
	lineageFile  = "lineage"
	lineageMagic = "consul-lineage 1"
)

// markOf returns the identity of an entry, and whether a lineage keeps it.
func markOf(e *raft.Log) (m lineage.Mark, marked bool) {
	m = lineage.Mark{Index: e.Index, Term: e.Term}
	if !e.AppendedAt.IsZero() {
		m.Time = e.AppendedAt.UnixNano()
	}
	if e.Type == raft.LogConfiguration {
		voters := voterIDs(raft.DecodeConfiguration(e.Data).Servers)
		m.Voters, m.Size = lineage.HashVoters(voters), len(voters)
	}
	return m, e.Type == raft.LogNoop || e.Type == raft.LogConfiguration // every leader begins with a no-op
}

// voterIDs returns the sorted IDs of the voters among servers.
func voterIDs(servers []raft.Server) (ids []string) {
	for _, sv := range votersOf(servers) {
		ids = append(ids, string(sv.ID))
	}
	slices.Sort(ids)
	return ids
}

// voterAddresses returns the addresses of the voters among servers, by ID.
func voterAddresses(servers []raft.Server) map[string]string {
	addresses := map[string]string{}
	for _, sv := range votersOf(servers) {
		addresses[string(sv.ID)] = string(sv.Address)
	}
	return addresses
}

// savedLineage is the content of lineageFile.
type savedLineage struct {
	lineage.Lineage
	Assumed assumedCommits `json:",omitzero"`
}

// joinLineage returns the lineage of the whole history. inLog covers the entries in the log, and snap is the newest snapshot. If
// the file does not reach the log, as with the data of release 0.5.0, the lineage begins with what the server still has.
func (d *disk) joinLineage(inLog lineage.Lineage, snap raft.SnapshotMeta) (lineage.Lineage, assumedCommits) {
	var saved savedLineage
	path := filepath.Join(d.dir, lineageFile)
	if err := disklog.ReadSealed(path, lineageMagic, &saved); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.logger.Warn("could not read the summary of the compacted raft log, so this server starts a new one; check the disk",
			zap.String("file", path), zap.Error(err))
	}
	compacted := inLog.Start.Index - 1
	if inLog.Tip.Index == 0 {
		end := lineage.Mark{Index: snap.Index, Term: snap.Term}
		inLog, compacted = lineage.Lineage{Start: end, Tip: end}, snap.Index
	}
	whole := saved.Through(lineage.Mark{Index: compacted})
	if saved.Tip.Index < compacted {
		whole = lineage.Lineage{Start: inLog.Start, Recovery: saved.Recovery}
	}
	for _, m := range inLog.Marks {
		whole.Append(m, true)
	}
	whole.Tip = inLog.Tip
	return whole, saved.Assumed
}

func (d *disk) saveLineage(l lineage.Lineage, assumed assumedCommits) error {
	return disklog.WriteSealed(filepath.Join(d.dir, lineageFile), lineageMagic, savedLineage{l, assumed})
}

// ownLineage keeps the lineage of this server's log up to date.
type ownLineage struct {
	s      *Store
	saving sync.Mutex // orders the writes of the file, and guards saved
	saved  uint64     // the index up to which the file is complete

	ceiling atomic.Pointer[uint64] // limits the commit index while a snapshot is installed

	mu      sync.Mutex
	lineage lineage.Lineage
	assumed assumedCommits
}

// assumedCommits describes the entries that a recovery has applied without knowing them to be committed. Another survivor may have
// different ones, and may be elected.
type assumedCommits struct {
	Known   uint64 // the last index that was known to be committed
	Applied uint64 // the last index that the recovery has applied
}

// reset starts again from what was replayed, or installed from the leader.
func (o *ownLineage) reset(known replayResult) {
	o.saving.Lock()
	defer o.saving.Unlock()
	o.saved = known.resumeAt.snap.Index
	o.change(func(l *lineage.Lineage) { *l, o.assumed = known.lineage, known.assumed })
}

// current returns the lineage of n's log. It is empty if n is nil.
func (o *ownLineage) current(n *node) lineage.Lineage {
	if n == nil {
		return lineage.Lineage{}
	}
	committed := max(o.s.fsm.Applied(), n.CommitIndex()) // read first, so that the lineage covers it
	ceiling := o.ceiling.Load()                          // read before the lineage, which is replaced before the ceiling ends
	l, assumed := o.both()
	l.Committed = o.knownCommit(l, assumed, committed)
	if ceiling != nil {
		l.Committed = min(l.Committed, *ceiling)
	}
	l.Term = n.CurrentTerm()
	return l
}

// replayed is like current for a log whose raft has not started. term is raft's stored term.
func (o *ownLineage) replayed(known replayResult, term uint64) lineage.Lineage {
	l := known.lineage
	l.Committed, l.Term = o.knownCommit(l, known.assumed, o.s.fsm.Applied()), term
	return l
}

// knownCommit returns the highest index of l that is really committed, given the index that raft takes for committed.
func (o *ownLineage) knownCommit(l lineage.Lineage, assumed assumedCommits, committed uint64) uint64 {
	switch restoredAt := o.s.state.Cluster().RestoredAt; {
	case committed <= assumed.Applied:
		committed = min(committed, assumed.Known)
	case committed <= restoredAt: // raft applies a restore before it is committed; see interrupted.go
		committed = l.LastMark(restoredAt).Index
	}
	return min(committed, l.Tip.Index)
}

// isUntried reports whether this server has applied a recovery, and has committed nothing since.
func (o *ownLineage) isUntried(n *node) bool {
	l, assumed := o.both()
	return l.Recovery.Voters != 0 && l.Recovery.Index == assumed.Applied && max(o.s.fsm.Applied(), n.CommitIndex()) <= assumed.Applied
}

func (o *ownLineage) both() (lineage.Lineage, assumedCommits) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.lineage, o.assumed
}

// change applies f to the lineage.
func (o *ownLineage) change(f func(*lineage.Lineage)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f(&o.lineage)
}

// save writes the marks that are committed, or that lie at or before the index through. Later ones are read from the log.
func (o *ownLineage) save(through uint64) {
	n := o.s.node.Load()
	if o.s.disk == nil || n == nil {
		return
	}
	o.saving.Lock()
	defer o.saving.Unlock()
	l := o.current(n)
	_, assumed := o.both()
	o.saved = max(o.saved, through, l.Committed)
	if err := o.s.disk.saveLineage(l.Through(lineage.Mark{Index: o.saved}), assumed); err != nil {
		o.s.logger.Warn("could not save the summary of the compacted raft log, which tells whether a disk was put back; "+
			"check the disk of data_dir", zap.String("directory", o.s.disk.dir), zap.Error(err))
	}
}

// inherit takes over the recovery of a leader that this server follows.
func (o *ownLineage) inherit(r lineage.Recovery) {
	changed := false
	o.change(func(l *lineage.Lineage) {
		if changed = r.Time != 0 && !r.Same(l.Recovery); changed {
			l.Recovery = r
		}
	})
	if changed {
		o.save(0)
	}
}

// entry returns the identity of an entry in n's log, or the zero Mark if the log does not have it.
func (o *ownLineage) entry(n *node, index uint64) lineage.Mark {
	var e raft.Log
	if n == nil || index == 0 || index > n.LastIndex() || o.s.gate.IsShut() || n.logs.GetLog(index, &e) != nil {
		return lineage.Mark{}
	}
	m, _ := markOf(&e)
	return m
}

// tracedLog is a log store that tells an ownLineage of its changes.
type tracedLog struct {
	raft.LogStore
	own *ownLineage
}

func (t tracedLog) StoreLog(entry *raft.Log) error { return t.StoreLogs([]*raft.Log{entry}) }

func (t tracedLog) StoreLogs(entries []*raft.Log) error {
	if err := t.LogStore.StoreLogs(entries); err != nil || len(entries) == 0 {
		return err
	}
	jumped := false
	t.own.change(func(l *lineage.Lineage) {
		jumped = entries[0].Index > l.Tip.Index+1
		for _, e := range entries {
			l.Append(markOf(e))
		}
	})
	if jumped { // a restore has skipped indexes, which the next start must not take for a gap in the marks
		t.own.save(entries[0].Index - 1)
	}
	return nil
}

func (t tracedLog) DeleteRange(first, last uint64) error {
	t.own.save(0)
	return t.LogStore.DeleteRange(first, last)
}

// IsMonotonic implements raft.MonotonicLogStore.
func (t tracedLog) IsMonotonic() bool {
	m, ok := t.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}
