package backend

import (
	"context"

	"consul.internal/internal/fault"
)

// LockAsLeader takes the lock to write something, and makes sure that this server has applied all writes.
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

// Lock lets one caller at a time do something that includes a write. Waiting for it ends with the caller's context, which a
// mutex cannot do. Its capacity is 1.
type Lock chan struct{}

// NewLock returns a Lock that is free.
func NewLock() Lock { return make(Lock, 1) }

// Acquire waits for the lock. The caller calls done afterwards.
func (t Lock) Acquire(ctx context.Context) (done func(), err error) {
	select {
	case t <- struct{}{}:
		return func() { <-t }, nil
	case <-ctx.Done():
		return nil, fault.With(fault.Unavailable, context.Cause(ctx))
	}
}
