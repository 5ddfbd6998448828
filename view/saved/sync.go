package saved

import (
	"context"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
)

// Sync makes all earlier changes durable without the usual delay, and reports whether that has succeeded before ctx was done. It does
// no I/O if they are durable already. s may be nil.
func (s *Store) Sync(ctx context.Context) bool {
	if s == nil {
		return true
	}
	want := s.changes.Load()
	if s.synced.Load() >= want {
		return true
	}
	s.syncWanted.Store(true)
	notify.Signal(s.wake)
	notify.Signal(s.urgent)
	return sleep.Poll(ctx, func() bool { return s.synced.Load() >= want })
}

// flushAndSync writes the changes, and syncs the file if Sync waits for that.
func (s *Store) flushAndSync() error {
	wanted := s.syncWanted.Swap(false)
	changes := s.changes.Load()
	err := s.flush()
	if err != nil || !wanted {
		return err
	}
	if err := s.openOut(); err != nil {
		return err
	}
	if err := s.out.Sync(); err != nil {
		return err
	}
	s.synced.Store(changes)
	return nil
}
