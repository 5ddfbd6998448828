package agent

import (
	"context"
	"errors"

	"consul.internal/model/catalog"
)

// Heartbeat is UpdateTTL for a client, whose token may write the check. If the servers refuse the check or its
// service, typically because the token of the registration was deleted, the client's token replaces that one.
// Heartbeat returns a RefusedError if they still refuse.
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
			_ = l.registerWith(ctx, token, car) // the syncer logs a refusal, and the heartbeat itself has counted
		}
	}
	return nil
}

// registerWith sends a service, its checks and further checks to the servers again, with another token.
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

// refusal returns the service of a check, and whether the servers have refused either.
func (s *state) refusal(checkID string) (serviceID string, refused bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	e := s.checks[checkID]
	if e == nil {
		return "", false
	}
	svc := s.services[e.check.ServiceID]
	return e.check.ServiceID, e.lastRefused || svc != nil && svc.lastRefused
}

// resend marks registrations as not synchronised.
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

// withdrawn records that the agent has taken a service out of the catalog, because no token may update its checks.
func (s *state) withdrawn(serviceID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.services[serviceID]; e != nil {
		e.known, e.refused, e.lastRefused = false, true, true
	}
}
