package agent

import (
	"context"
	"errors"

	"consul.internal/model/catalog"
)

// Heartbeat is like UpdateTTL, but also takes the client's token, which must have write access to the check. The servers may refuse
// the check or its service, typically because the token that registered them was deleted. Heartbeat then registers both again with
// the client's token, and returns a RefusedError if the servers still refuse.
func (l *Local) Heartbeat(ctx context.Context, id string, status catalog.Status, output, token string) error {
	err := l.UpdateTTL(ctx, id, status, output)
	serviceID, refused := l.state.refusal(id)
	if _, rejected := errors.AsType[*RefusedError](err); !rejected && (err != nil || !refused) {
		return err
	}
	if err := l.registerWith(ctx, token, serviceID, id); err != nil {
		return err
	}
	if car, ok := l.sidecarOf(serviceID); ok && serviceID != "" {
		if e, _ := l.state.service(car); e.lastRefused {
			_ = l.registerWith(ctx, token, car) // do not fail the heartbeat; the syncer logs a refused sidecar
		}
	}
	return nil
}

// registerWith registers a service, its checks and the checks in checkIDs again, using token in place of their current tokens.
func (l *Local) registerWith(ctx context.Context, token, serviceID string, checkIDs ...string) error {
	return l.change(ctx, serviceID, checkIDs, func() error {
		now, next := l.reg.snapshot(serviceID, checkIDs...), l.reg.snapshot(serviceID, checkIDs...)
		if next.service != nil {
			next.service.token = token
		}
		for _, e := range next.checks {
			if e != nil {
				e.token = token
			}
		}
		err := l.reg.restore(next, now)
		l.state.resend(next)
		return err
	})
}

// refusal returns the ID of a check's service, and reports whether the servers have refused the check or the service.
func (s *state) refusal(checkID string) (serviceID string, refused bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	e := s.checks[checkID]
	if e == nil {
		return "", false
	}
	svc := s.services[e.check.ServiceID]
	return e.check.ServiceID, e.lastRefused || (svc != nil && svc.lastRefused)
}

// resend marks the service and checks in f as out of sync, so that the syncer sends them again.
func (s *state) resend(f previous) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.services[f.serviceID]; e != nil {
		e.synced = false
	}
	for id := range f.checks {
		if e := s.checks[id]; e != nil {
			e.synced = false
		}
	}
	s.notify()
	s.changed()
}
