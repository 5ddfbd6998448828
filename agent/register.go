package agent

import (
	"cmp"
	"context"
	"errors"

	"consul.internal/internal/fault"
	"consul.internal/model/definition"
)

// RegisterOptions controls how RegisterService treats an existing registration.
type RegisterOptions struct {
	// ReplaceExistingChecks removes checks of the service that are not in the definition.
	ReplaceExistingChecks bool
}

// RegisterService registers and persists a service from the HTTP API, replacing any service with
// the same ID. It blocks until the servers accept or reject the service, or fail to respond in
// time.
func (l *Local) RegisterService(ctx context.Context, def *definition.Service, opts RegisterOptions) error {
	p, err := l.cfg.planRegistered(def)
	if err != nil {
		return err
	}
	given := def.SidecarService("", 1) // placeholder port, used only for validation
	if given == nil {
		return l.register(ctx, p, opts)
	}
	if _, err := l.cfg.planRegistered(given); err != nil {
		return err
	}
	if l.reg.proxy != nil && l.cfg.refusesSocket(&given.Proxy) {
		return fault.Newf(fault.Invalid,
			"The built-in proxy connects to a Unix socket only for services in the agent's configuration files, "+
				"unless enable_script_checks is true")
	}
	l.reg.ports.planning.RLock()
	defer l.reg.ports.planning.RUnlock()
	defer l.reg.ports.release(given.ID)
	car, err := l.cfg.planSidecar(def, p, l.reg.ports, namedPorts(*def))
	if err == nil {
		err = l.register(ctx, p, opts)
	}
	if err != nil {
		return err
	}
	return l.register(ctx, car, opts)
}

func (l *Local) register(ctx context.Context, p *servicePlan, opts RegisterOptions) error {
	l.reg.warnUndiscoverable(p)
	ids := make([]string, len(p.checks))
	for i, cp := range p.checks {
		ids[i] = cp.id
	}
	return l.change(ctx, p.service.ID, ids, func() error { return l.registerService(p, opts) })
}

// change runs the function do under the registrar's lock. It then releases the lock and waits for
// the change to reach the disk and the servers, rolling it back if either rejects it.
func (l *Local) change(ctx context.Context, serviceID string, checkIDs []string, do func() error) error {
	defer l.state.settle(checkIDs)
	c, err := l.apply(serviceID, checkIDs, do)
	if err != nil {
		return err
	}
	if err = c.saved.wait(); err == nil {
		err = l.syncer.waitSynced(ctx, c.first, c.version, keysOf(serviceID, checkIDs...)...)
	}
	if err != nil {
		l.rollBack(c.before, c.after, err)
	}
	return err
}

// withdraw is like change for a change that takes instances out of DNS. Only the servers can reject it; see persist_unsaved.go.
func (l *Local) withdraw(ctx context.Context, serviceID string, checkIDs []string, do func() error) error {
	defer l.state.settle(checkIDs)
	c, err := l.apply(serviceID, checkIDs, do)
	if err != nil {
		return err
	}
	c.saved.start()
	if err := l.syncer.waitSynced(ctx, c.first, c.version, keysOf(serviceID, checkIDs...)...); err != nil {
		l.rollBack(c.before, c.after, err)
		return err
	}
	return c.saved.waitInEffect()
}

// applied is a change that the state has, and that is on its way to the disk and the servers.
type applied struct {
	before, after previous
	first         *pass
	version       uint64
	saved         *fileGroup
}

// apply runs the function do under the registrar's lock.
func (l *Local) apply(serviceID string, checkIDs []string, do func() error) (c applied, err error) {
	c.saved, err = l.reg.locked(func() error {
		if l.reg.closing {
			return errClosed
		}
		c.before, c.first = l.reg.snapshot(serviceID, checkIDs...), l.syncer.passes.first()
		err := do()
		c.after = l.reg.snapshot(serviceID, checkIDs...)
		c.version, _ = l.state.watch()
		return err
	})
	if err != nil {
		c.saved.start()
	}
	return c, err
}

// registerService persists and applies p. The registrar's lock must be held.
func (l *Local) registerService(p *servicePlan, opts RegisterOptions) error {
	c := change{from: fromAPI, service: p, checks: p.checks, requested: true}
	if opts.ReplaceExistingChecks {
		for _, id := range l.state.checkIDsOf(p.service.ID) {
			// Keep maintenance checks: only an operator may remove them.
			if !definition.IsMaintenance(id) && !hasCheck(p.checks, id) {
				c.dropChecks = append(c.dropChecks, id)
			}
		}
	}
	// Checks are saved first, so that a crash never leaves a service without its checks.
	for _, cp := range p.checks {
		if err := l.reg.files.saveCheck(cp); err != nil {
			return err
		}
	}
	if err := l.reg.files.saveService(p); err != nil {
		return err
	}
	for _, id := range c.dropChecks {
		if err := l.reg.files.removeCheck(id); err != nil {
			return err
		}
	}
	return l.reg.start(c)
}

// DeregisterService deregisters a service along with its checks and its sidecar. Like
// RegisterService, it waits for the servers.
func (l *Local) DeregisterService(ctx context.Context, id string) error {
	var unsaved error
	if _, exists := l.state.service(id); exists {
		if car, ok := l.sidecarOf(id); ok {
			if unsaved = l.DeregisterService(ctx, car); unsaved != nil && !errors.Is(unsaved, errUnsaved) {
				return unsaved
			}
		}
	}
	return cmp.Or(l.withdraw(ctx, id, nil, func() error { return l.deregisterService(id) }), unsaved)
}

// deregisterService removes a service and its checks. The registrar's lock must be held.
func (l *Local) deregisterService(id string) error {
	e, ok := l.state.service(id)
	if !ok {
		return errUnknownService(id)
	}
	path := l.reg.files.servicePath(id)
	if e.container != nil {
		path = l.reg.files.containerPath(id)
	}
	// The service is deleted first, so that a crash never leaves it without its checks.
	if err := l.reg.files.remove(path); err != nil {
		return err
	}
	ids := l.state.checkIDsOf(id)
	for _, check := range ids {
		if err := l.reg.files.removeCheck(check); err != nil {
			return err
		}
	}
	l.reg.files.queue.insist()
	l.reg.dropService(id, ids)
	return nil
}

// RegisterCheck registers and persists a check from the HTTP API. The check must belong to the node
// or to a registered service. Like RegisterService, it waits for the servers.
func (l *Local) RegisterCheck(ctx context.Context, def *definition.Check) error {
	p, err := l.cfg.planRegisteredCheck(def)
	if err != nil {
		return err
	}
	return l.change(ctx, "", []string{p.id}, func() error { return l.registerCheck(p) })
}

// registerCheck persists and applies p. The registrar's lock must be held.
func (l *Local) registerCheck(p *checkPlan) error {
	if id := p.check.ServiceID; id != "" {
		e, ok := l.state.service(id)
		if !ok {
			return fault.Newf(fault.NotFound, "ServiceID %q does not exist", id)
		}
		if p.token == "" {
			p.token = e.token
		}
	}
	if err := l.reg.files.saveCheck(p); err != nil {
		return err
	}
	return l.reg.start(change{from: fromAPI, checks: []*checkPlan{p}, requested: true})
}

// DeregisterCheck removes the check with the given ID. Like RegisterService, it waits for the
// servers.
func (l *Local) DeregisterCheck(ctx context.Context, id string) error {
	return l.change(ctx, "", []string{id}, func() error {
		if _, ok := l.state.check(id); !ok {
			return errUnknownCheck(id)
		}
		return l.reg.dropCheck(id)
	})
}
