package backend

import (
	"context"

	"consul.internal/internal/fault"
	"consul.internal/store"
	"consul.internal/store/fsm"
)

// Write applies a change and waits up to RPCHoldTimeout for its raft log entry. It does not wait
// for a leader to be elected.
func (s *Backend) Write(ctx context.Context, apply func(context.Context) (uint64, error)) error {
	_, err := s.WriteAt(ctx, apply)
	return err
}

// WriteAt is like Write but also returns the index of the log entry.
func (s *Backend) WriteAt(ctx context.Context, apply func(context.Context) (uint64, error)) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Config.RPCHoldTimeout)
	defer cancel()
	return apply(ctx)
}

// VerifyLeader returns an error unless a quorum confirms within RPCHoldTimeout that this server
// is the leader.
func (s *Backend) VerifyLeader(ctx context.Context) error {
	if err := s.Store.CheckLeader(); err != nil {
		return err // a follower gets here for every read that it forwards, and needs no timer
	}
	bounded, cancel := context.WithTimeout(ctx, s.Config.RPCHoldTimeout)
	defer cancel()
	err := s.Store.VerifyLeader(bounded)
	if err != nil && ctx.Err() != nil {
		return fault.With(fault.Unavailable, context.Cause(ctx))
	}
	return err
}

// LookUp calls get to find the object that a write refers to. If get returns nil, LookUp verifies leadership and calls it again,
// because a follower or a new leader may not have applied all writes yet. The result is nil if the object does not exist.
func LookUp[T any](ctx context.Context, s *Backend, get func() *T) (*T, error) {
	if found := get(); found != nil {
		return found, nil
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	return get(), nil
}

func (s *Backend) ApplyACLs(ctx context.Context, c *fsm.ChangeACL) error {
	return s.Write(ctx, func(ctx context.Context) (uint64, error) {
		_, index, err := store.Apply(ctx, s.Store, fsm.TypeACL, c)
		return index, err
	})
}
