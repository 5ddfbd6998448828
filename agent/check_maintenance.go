package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// Default reasons for maintenance.
const (
	defaultNodeReason    = "Maintenance mode is enabled for this node, but no reason was provided. This is a default message."
	defaultServiceReason = "Maintenance mode is enabled for this service, but no reason was provided. This is a default message."
)

// maintenancePlan returns the check that puts a service into maintenance, or the node if
// serviceID is "".
func maintenancePlan(serviceID, reason, token string) *checkPlan {
	id, name, text := catalog.NodeMaintenance, "Node Maintenance Mode", defaultNodeReason
	if serviceID != "" {
		id, name, text = catalog.ServiceMaintenancePrefix+serviceID, "Service Maintenance Mode", defaultServiceReason
	}
	if reason != "" {
		text = strings.ToValidUTF8(reason, "\uFFFD")
	}
	return &checkPlan{id: id, token: token, check: &catalog.Check{
		CheckID: id, Name: name, Notes: text, Status: catalog.Critical, ServiceID: serviceID,
		ServiceTags: []string{}, Type: string(catalog.Maintenance),
	}}
}

// EnableServiceMaintenance puts a service into maintenance mode, which keeps it critical, even
// across restarts, until the mode is disabled. A service already in maintenance keeps its original
// reason. Like the other maintenance methods, it waits for the servers as RegisterService does, and
// uses the caller's token if they deny the usual one.
func (l *Local) EnableServiceMaintenance(ctx context.Context, id, reason, token string) error {
	err := l.maintain(ctx, catalog.ServiceMaintenancePrefix+id, true, func() error {
		e, ok := l.state.service(id)
		if !ok {
			return errUnknownService(id)
		}
		return l.reg.enable(maintenancePlan(id, reason, e.token), token)
	})
	if refused, ok := errors.AsType[*RefusedError](err); ok && errors.Is(err, fault.Denied) {
		return &RefusedError{fmt.Errorf("%w: the servers refuse the token that registered the service %q, and nothing was changed; "+
			"use a token with service:write, or register the service again", refused.Err, id)}
	}
	return err
}

// DisableServiceMaintenance turns off maintenance mode for a service. It is idempotent.
func (l *Local) DisableServiceMaintenance(ctx context.Context, id, token string) error {
	check := catalog.ServiceMaintenancePrefix + id
	return l.maintain(ctx, check, false, func() error {
		if _, ok := l.state.service(id); !ok {
			return errUnknownService(id)
		}
		return l.reg.disable(check, token)
	})
}

// EnableNodeMaintenance puts the whole node into maintenance.
func (l *Local) EnableNodeMaintenance(ctx context.Context, reason, token string) error {
	return l.maintain(ctx, catalog.NodeMaintenance, true, func() error { return l.reg.enable(maintenancePlan("", reason, ""), token) })
}

// DisableNodeMaintenance turns off maintenance mode for the node. It is idempotent.
func (l *Local) DisableNodeMaintenance(ctx context.Context, token string) error {
	return l.maintain(ctx, catalog.NodeMaintenance, false, func() error { return l.reg.disable(catalog.NodeMaintenance, token) })
}

// maintain begins or ends a maintenance by calling do. Unlike a registration, it fails while the synchronisation fails, because the
// operator goes on to stop the service.
func (l *Local) maintain(ctx context.Context, checkID string, enable bool, do func() error) error {
	change := l.change
	if enable {
		change = l.withdraw
	}
	expected := l.deps.HasLeader() && l.syncer.passes.first() != nil
	err := change(ctx, "", []string{checkID}, do)
	if err != nil && !errors.Is(err, errUnsaved) {
		return err
	}
	return cmp.Or(l.syncer.requireSent(ctx, checkID, expected), err)
}

// enable registers a maintenance check for a caller with the given token. mu must be held.
func (r *registrar) enable(p *checkPlan, token string) error {
	if _, on := r.state.check(p.id); on {
		r.files.queue.putAgain(r.files.checkPath(p.id))
		return nil
	}
	if err := r.files.saveCheck(p); err != nil {
		return err
	}
	r.files.queue.insist()
	p.callerToken = cmp.Or(token, acl.AnonymousSecret)
	r.state.apply(change{from: fromAPI, checks: []*checkPlan{p}, requested: true})
	return nil
}

// disable removes a maintenance check for a caller with the given token. mu must be held.
func (r *registrar) disable(id, token string) error {
	r.state.mu.Lock()
	if e := r.state.checks[id]; e != nil {
		e.callerToken = cmp.Or(token, acl.AnonymousSecret)
	}
	r.state.mu.Unlock()
	return r.dropCheck(id)
}

// asCaller returns a job that begins or ends the maintenance in j with the token of its caller, or nil if j has no such part.
func (s *state) asCaller(j *job) *job {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if token := s.goneChecks[j.dropCheck].callerToken; token != "" {
		return &job{dropCheck: j.dropCheck, token: token}
	}
	for _, c := range j.checks {
		e, svc := s.checks[c.CheckID], s.services[c.ServiceID]
		inCatalog := c.ServiceID == "" || (svc != nil && svc.known)
		if e != nil && e.callerToken != "" && inCatalog {
			return &job{node: j.node, checks: []*catalog.Check{c}, token: e.callerToken, skipNodeInfo: true}
		}
	}
	return nil
}

func errUnknownService(id string) error {
	return fault.Newf(fault.NotFound, "Unknown service ID %q. Ensure that the service ID is passed, not the service name.", id)
}

func errUnknownCheck(id string) error {
	return fault.Newf(fault.NotFound, "Unknown check ID %q. Ensure that the check ID is passed, not the check name.", id)
}
