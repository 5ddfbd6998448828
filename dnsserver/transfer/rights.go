package transfer

import (
	"context"
	"errors"

	"consul.internal/internal/notify"
	"consul.internal/view"
)

// rights says which names secondaries may see. It is immutable.
type rights struct {
	filter view.Filter
	err    error           // if not nil, the rights are unknown and no transfer is allowed
	ctx    context.Context // canceled when the rights change
	cancel context.CancelCauseFunc
}

func newRights(filter view.Filter, err error) *rights {
	r := &rights{filter: filter, err: err}
	r.ctx, r.cancel = context.WithCancelCause(context.Background())
	return r
}

var errRightsChanged = errors.New(
	"the zone transfer was stopped, because the rights of the agent's DNS token have changed; the secondary must request it again")

// SetRights sets which names secondaries may see when Deps.Guarded is set. A non-nil err
// disallows all transfers. A change of rights aborts transfers in progress, because they may
// include names that are no longer visible.
func (s *Server) SetRights(filter view.Filter, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.rights
	stillDenied := old.err != nil && err != nil
	unchanged := old.err == nil && err == nil && old.filter.Rules == filter.Rules
	if stillDenied || unchanged {
		return
	}
	s.rights, s.version = newRights(filter, err), nil
	old.cancel(errRightsChanged)
	s.announceAll()
	if s.run == nil {
		return
	}
	s.inbox = inbox{rebuild: true}
	notify.Signal(s.wake)
}

// context returns a context that is canceled when ctx is done or the rights change. In the
// latter case, it is canceled before SetRights returns.
func (r *rights) context(ctx context.Context) (context.Context, func()) {
	held, cancel := context.WithCancelCause(r.ctx)
	stop := context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })
	return held, func() {
		stop()
		cancel(nil)
	}
}
