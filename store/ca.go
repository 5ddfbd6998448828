package store

import (
	"context"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/ca"
	"consul.internal/store/fsm"
)

// CA returns the mesh's certificate authority, or nil before it is created.
func (s *Store) CA() *ca.State { return s.state.CA(nil) }

// WaitCA blocks until s.CA() differs from seen or ctx is done.
func (s *Store) WaitCA(ctx context.Context, seen *ca.State) {
	for {
		if ws := memdb.NewWatchSet(); s.state.CA(ws) != seen || ws.WatchCtx(ctx) != nil {
			return
		}
	}
}

// WriteCA replaces the stored CA state with next, provided that their indexes match (check-and-set).
func (s *Store) WriteCA(ctx context.Context, next *ca.State) error {
	_, _, err := s.apply(ctx, fsm.TypeCA, next)
	return err
}

// CaughtUp reports whether Ready has succeeded.
func (s *Store) CaughtUp() bool {
	select {
	case <-s.leadership.caughtUp:
		return true
	default:
		return false
	}
}
