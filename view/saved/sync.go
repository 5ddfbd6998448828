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
	notify.Signal(s.wake)
	notify.Signal(s.urgent)
	return sleep.Poll(ctx, func() bool { return s.synced.Load() >= want })
}

// flushAndSync makes a batch of changes durable. A batch that changes nothing in the file causes no I/O.
func (s *Store) flushAndSync() error {
	changes := s.changes.Load()
	if err := s.flush(); err != nil {
		return err
	}
	s.synced.Store(changes)
	return nil
}
