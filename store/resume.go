package store

import (
	"slices"

	"github.com/hashicorp/raft"
)

// resumePoint records how far the replay got. It lets raft continue from there instead of reading the
// log twice more, once for its configurations and once for the FSM.
type resumePoint struct {
	applied     uint64             // index of the last entry in the state
	snap        raft.SnapshotMeta  // the snapshot that the replay began with, or empty
	config      raft.Configuration // latest committed configuration
	configIndex uint64
}

// resume makes raft start from the replayed state. It returns log and snapshot store wrappers that
// present this state during raft's startup and pass all later calls through.
func (s resumePoint) resume(rc *raft.Config, logs *raft.LogCache, snaps raft.SnapshotStore) (raft.LogStore, raft.SnapshotStore) {
	// raft logs an error if there are no entries after the snapshot.
	rc.RestoreCommittedLogs = s.configIndex > 0 && s.applied > s.snap.Index
	if s.configIndex == 0 {
		return logs, snaps
	}
	snap := s.snap
	snap.Version = 1 // the version whose metadata includes a configuration
	snap.Configuration, snap.ConfigurationIndex = s.config, s.configIndex
	return &resumedLog{LogCache: logs, applied: s.applied}, &resumedSnapshots{SnapshotStore: snaps, first: &snap}
}

// resumedLog wraps a log whose entries through the applied index are already in the state. After
// calling GetCommitIndex, raft reads those entries once, in order, before it starts any goroutine.
type resumedLog struct {
	*raft.LogCache
	applied   uint64
	replaying bool
}

var _ raft.CommitTrackingLogStore = (*resumedLog)(nil)

// GetCommitIndex returns the applied index, and puts GetLog into replay mode.
func (l *resumedLog) GetCommitIndex() (uint64, error) {
	l.replaying = true
	return l.applied, nil
}

// StageCommitIndex does nothing, because disklog.Log stores the commit index with each entry.
func (l *resumedLog) StageCommitIndex(uint64) error { return nil }

// GetLog implements raft.LogStore. During the replay it returns no-ops, and a barrier as the
// last entry, from which raft learns the last index and term for its snapshots.
func (l *resumedLog) GetLog(index uint64, log *raft.Log) error {
	if !l.replaying {
		return l.LogCache.GetLog(index, log)
	}
	if index < l.applied {
		*log = raft.Log{Index: index, Type: raft.LogNoop}
		return nil
	}
	l.replaying = false
	if err := l.LogCache.GetLog(index, log); err != nil {
		return err
	}
	*log = raft.Log{Index: index, Term: log.Term, Type: raft.LogBarrier}
	return nil
}

// resumedSnapshots intercepts the initial List call, which raft makes before it starts any goroutine.
// It returns metadata for the replayed state, with the latest committed configuration, so that raft
// need not read and verify a snapshot again.
type resumedSnapshots struct {
	raft.SnapshotStore
	first *raft.SnapshotMeta
}

func (s *resumedSnapshots) List() ([]*raft.SnapshotMeta, error) {
	if s.first == nil {
		return s.SnapshotStore.List()
	}
	first := s.first
	s.first = nil
	return []*raft.SnapshotMeta{first}, nil
}

// resumePointAt returns the resumePoint for restarting raft on the in-memory state. applied is the index of that state, and
// snapIndex is the index of raft's current snapshot. Snapshots above snapIndex are ignored, because they are ahead of the state.
// They remain on disk when a leader installs an older snapshot.
func (f raftDeps) resumePointAt(applied, snapIndex uint64) (resumePoint, error) {
	snaps, err := f.snaps.List()
	if err != nil {
		return resumePoint{}, err
	}
	snaps = slices.DeleteFunc(snaps, func(m *raft.SnapshotMeta) bool { return m.Index > snapIndex })
	var at resumePoint
	if len(snaps) > 0 {
		at = resumePoint{snap: *snaps[0], config: snaps[0].Configuration, configIndex: snaps[0].ConfigurationIndex}
	}
	at.applied = max(applied, at.snap.Index)
	for index := at.applied; index > at.snap.Index; index-- {
		var entry raft.Log
		if err := f.logs.GetLog(index, &entry); err != nil {
			return resumePoint{}, err
		}
		if entry.Type == raft.LogConfiguration {
			at.config, at.configIndex = raft.DecodeConfiguration(entry.Data), index
			break
		}
	}
	return at, nil
}
