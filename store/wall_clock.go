package store

import "github.com/hashicorp/raft"

// restampedLog is a log store that gives the new entries of a leader the time of Deps.WallClock. raft itself calls time.Now, which
// is the same for all servers of a simulation.
type restampedLog struct {
	raft.LogStore
	s *Store
}

// withWallClock returns log itself unless Deps.WallClock is set.
func (s *Store) withWallClock(log raft.LogStore) raft.LogStore {
	if s.deps.WallClock == nil {
		return log
	}
	return restampedLog{log, s}
}

func (l restampedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs changes the entries in place, so that raft replicates and applies the new time too.
func (l restampedLog) StoreLogs(entries []*raft.Log) error {
	if n := l.s.node.Load(); n != nil && n.State() == raft.Leader {
		for _, e := range entries {
			e.AppendedAt = l.s.deps.WallClock()
		}
	}
	return l.LogStore.StoreLogs(entries)
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l restampedLog) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}
