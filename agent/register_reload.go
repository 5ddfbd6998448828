package agent

import (
	"errors"

	"consul.internal/internal/fault"
)

// Reload replaces the services and checks defined in configuration files. Unchanged checks keep running.
// If set is invalid, nothing changes.
//
// Each service and each check belongs to the source that last registered its ID. Reload takes over the IDs that set defines,
// and removes only what belongs to the files. A check from the HTTP API therefore stays for as long as its service does.
func (l *Local) Reload(set *Set) error {
	l.reg.ports.planning.Lock()
	defer l.reg.ports.planning.Unlock()
	defer l.reg.ports.release()
	plan, err := l.cfg.plan(set, l.reg.ports)
	if err != nil {
		return err
	}
	saved, err := l.reg.locked(func() error { return l.applyFiles(plan, set) })
	return errors.Join(err, saved.waitBriefly())
}

// applyFiles replaces the services and checks of the configuration files. The registrar's mu must be held.
func (l *Local) applyFiles(plan *setPlan, set *Set) error {
	if err := l.reg.requireServices(plan); err != nil {
		return err
	}
	defined := plan.allChecks()
	obsolete := l.reg.obsoleteChecks(plan, idsOf(defined))
	c := change{from: fromFile, predecessors: l.state.predecessors(fromFile, defined, obsolete, nil)}
	if err := l.reg.dropOldServices(plan); err != nil {
		return err
	}
	l.reg.applySettings(set)
	if err := l.reg.applyServices(plan, c); err != nil {
		return err
	}
	errs := []error{l.reg.applyChecks(plan, c)}
	for _, id := range obsolete { // last, so that a failing instance is never without its renamed check
		errs = append(errs, l.reg.dropCheck(id))
	}
	return errors.Join(errs...)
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

// obsoleteChecks returns the IDs of the checks that plan removes. These checks are not listed in defined, and belong either
// to the configuration files or to a container whose service is taken over by plan. mu must be held.
func (r *registrar) obsoleteChecks(plan *setPlan, defined map[string]bool) (ids []string) {
	for id, e := range r.state.allChecks() {
		takenOver := e.from == fromContainer && plan.hasService(e.check.ServiceID)
		if (e.from == fromFile || takenOver) && !defined[id] {
			ids = append(ids, id)
		}
	}
	return ids
}

// dropOldServices removes the file-defined services that are no longer in plan, with all their checks. mu must be held.
func (r *registrar) dropOldServices(plan *setPlan) error {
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
	return nil
}

// applyServices registers the services in the configuration files. c supplies the results that their checks start
// with. mu must be held.
func (r *registrar) applyServices(plan *setPlan, c change) error {
	r.setCallers(plan)
	for _, p := range plan.services {
		r.warnUndiscoverable(p)
		// Delete any persisted registration with the same ID. Otherwise it would reappear when
		// the service is removed from the configuration.
		if err := r.files.remove(r.files.servicePath(p.service.ID)); err != nil {
			return err
		}
		c.service, c.checks = p, p.checks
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
// service. c supplies the results that they start with. mu must be held.
func (r *registrar) applyChecks(plan *setPlan, c change) error {
	for _, p := range plan.checks {
		if e, ok := r.state.service(p.check.ServiceID); ok && p.token == "" {
			p.token = e.token
		}
	}
	if err := r.removeSavedChecks(plan.checks); err != nil {
		return err
	}
	c.checks = plan.checks
	return r.start(c)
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
