package store

import (
	"context"
	"math"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/history"
	"consul.internal/store/fsm"
)

// Undo turns an ordinary write into the undo of a revision. The write's handler therefore checks permissions and content as usual.
type Undo struct {
	Revision *history.Revision
	DryRun   bool // the write ends with ErrDryRun just before it would enter the log
	begun    bool // the first log entry was admitted; a large patch has more
}

// These errors abort an Undo before it writes anything.
var (
	ErrDryRun       = fault.Newf(fault.Conflict, "nothing was written, because this is a dry run")
	ErrChangedSince = fault.Newf(fault.Conflict, "the object has changed since")
)

type undoKey struct{}

// WithUndo returns the context for the one write that performs u.
func WithUndo(ctx context.Context, u Undo) context.Context {
	return context.WithValue(ctx, undoKey{}, &u)
}

// stamp returns the time and author for a command, or nil if its changes stay out of the lasting history.
func (s *Store) stamp(ctx context.Context, t fsm.Type) *history.Stamp {
	if !t.HasRevisions() {
		return nil
	}
	stamp := &history.Stamp{Time: time.Now().UnixMilli(), Author: history.AuthorOf(ctx)}
	if stamp.Author.Via == history.ViaServers && !s.isPrimary(s.state.Cluster()) {
		stamp.Author.Via = history.ViaReplication
	}
	if u, ok := ctx.Value(undoKey{}).(*Undo); ok {
		stamp.Undoes = u.Revision.Number
	}
	return stamp
}

// allWriters is the size of Store.revising.
const allWriters = math.MaxInt32

// admitRevision lets ordinary writes run concurrently but gives an undo exclusive access, so that no write comes between the
// undo's check and its log entry. Call done after the write.
func (s *Store) admitRevision(ctx context.Context) (done func(), err error) {
	u, undoes := ctx.Value(undoKey{}).(*Undo)
	if undoes && u.DryRun {
		return nil, ErrDryRun
	}
	checks, weight := undoes && !u.begun, int64(1)
	if checks {
		u.begun, weight = true, allWriters
	}
	if err := s.revising.Acquire(ctx, weight); err != nil {
		return nil, fault.With(fault.Unavailable, err)
	}
	if checks && !s.state.Unchanged(u.Revision) {
		s.revising.Release(weight)
		return nil, ErrChangedSince
	}
	return func() { s.revising.Release(weight) }, nil
}
