package agent

import (
	"errors"

	"consul.internal/internal/fault"
)

// Reload replaces the services and checks defined in configuration files. Registrations from the
// HTTP API are kept unless set defines the same ID, and unchanged checks keep running. If set is
// invalid, nothing changes.
func (l *Local) Reload(set *Set) error {
	l.reg.ports.planning.Lock()
	defer l.reg.ports.planning.Unlock()
	defer l.reg.ports.release()
	plan, err := l.cfg.plan(set, l.reg.ports)
	if err != nil {
		return err
	}
	l.reg.mu.Lock()
	defer l.reg.mu.Unlock()
	if err := l.reg.requireServices(plan); err != nil {
		return err
	}
	if err := l.reg.dropOldSet(plan); err != nil {
		return err
	}
	l.reg.applySettings(set)
	if err := l.reg.applyServices(plan, nil); err != nil {
		return err
	}
	return errors.Join(l.reg.applyChecks(plan, nil), l.reg.files.queue.flush())
}

// requireServices returns an error if a check belongs to a service that will not exist.
// mu must be held.
func (r *registrar) requireServices(plan *setPlan) error {
	for _, p := range plan.checks {
		id := p.check.ServiceID
		if id == "" || plan.hasService(id) {
			continue
		}
		if e, ok := r.state.service(id); !ok || e.from != fromAPI {
			return fault.Newf(fault.Invalid, "check %q: ServiceID %q does not exist", p.id, id)
		}
	}
	return nil
}

func (p *setPlan) hasService(id string) bool { return p.ids[id] }

func (r *registrar) applySettings(set *Set) {
	if set.NodeMeta != nil {
		r.state.setNode(r.cfg.node(set.NodeMeta))
	}
	r.state.setOptions(set)
}

// dropOldSet removes the file-defined services and checks that are no longer in plan. mu must be
// held.
func (r *registrar) dropOldSet(plan *setPlan) error {
	for id, e := range r.state.allServices() {
		if e.from != fromFile || plan.hasService(id) {
			continue
		}
		ids := r.state.checkIDsOf(id)
		for _, check := range ids {
			if err := r.files.removeCheck(check); err != nil {
				return err
			}
		}
		r.dropService(id, ids)
	}
	for id, e := range r.state.allChecks() {
		if e.from == fromFile && !e.ofService && !hasCheck(plan.checks, id) {
			if err := r.dropCheck(id); err != nil {
				return err
			}
		}
	}
	return nil
}

// applyServices registers the services in the configuration files. mu must be held.
func (r *registrar) applyServices(plan *setPlan, restored map[string]savedState) error {
	r.setCallers(plan)
	for _, p := range plan.services {
		r.warnUndiscoverable(p)
		// Delete any persisted registration with the same ID. Otherwise it would reappear when
		// the service is removed from the configuration.
		if err := r.files.remove(r.files.servicePath(p.service.ID)); err != nil {
			return err
		}
		c := change{from: fromFile, service: p, checks: p.checks, restored: restored}
		for _, id := range r.state.checkIDsOf(p.service.ID) {
			if e, ok := r.state.check(id); ok && e.ofService && !hasCheck(p.checks, id) {
				c.dropChecks = append(c.dropChecks, id)
				if err := r.files.removeCheck(id); err != nil {
					return err
				}
			}
		}
		if err := r.removeSavedChecks(p.checks); err != nil {
			return err
		}
		if err := r.start(c); err != nil {
			return err
		}
	}
	return nil
}

// applyChecks registers the checks in the configuration files that are not part of a
// service. mu must be held.
func (r *registrar) applyChecks(plan *setPlan, restored map[string]savedState) error {
	for _, p := range plan.checks {
		if e, ok := r.state.service(p.check.ServiceID); ok && p.token == "" {
			p.token = e.token
		}
	}
	if err := r.removeSavedChecks(plan.checks); err != nil {
		return err
	}
	return r.start(change{from: fromFile, checks: plan.checks, restored: restored})
}

// removeSavedChecks deletes persisted checks that a configuration file now defines, but keeps
// their saved states. mu must be held.
func (r *registrar) removeSavedChecks(plans []*checkPlan) error {
	for _, p := range plans {
		if err := r.files.remove(r.files.checkPath(p.id)); err != nil {
			return err
		}
	}
	return nil
}
