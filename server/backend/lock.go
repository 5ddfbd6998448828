package backend

import (
	"context"

	"consul.internal/internal/fault"
)

// LockAsLeader acquires lock, then verifies that this server is the leader and has applied all writes. After an error, the lock is
// not held. The what argument names the locked objects in the error text.
func (s *Backend) LockAsLeader(ctx context.Context, lock Lock, what string) error {
	select {
	case lock <- struct{}{}:
	case <-ctx.Done():
		return fault.Newf(fault.Unavailable, "other writes to %s take too long; try again: %w", what, context.Cause(ctx))
	}
	err := s.VerifyLeader(ctx)
	if err != nil {
		<-lock
	}
	return err
}

// Lock is a mutex for operations that include a raft write. Unlike with sync.Mutex, a waiter can give up when its context is done.
// The channel's capacity is 1.
type Lock chan struct{}

func NewLock() Lock { return make(Lock, 1) }

// Acquire waits for the lock. The caller must call done to release it.
func (t Lock) Acquire(ctx context.Context) (done func(), err error) {
	select {
	case t <- struct{}{}:
		return func() { <-t }, nil
	case <-ctx.Done():
		return nil, fault.With(fault.Unavailable, context.Cause(ctx))
	}
}
