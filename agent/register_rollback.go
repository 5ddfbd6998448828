package agent

import (
	"errors"
	"time"

	"go.uber.org/zap"
)

// previous is a snapshot of registrations, used to roll back a change that the servers reject.
type previous struct {
	serviceID string
	service   *serviceEntry          // nil if the service did not exist
	checks    map[string]*checkEntry // by ID; a nil entry means the check did not exist
}

// snapshot captures the current registrations of a service, its checks, and the additional checks
// in checkIDs. mu must be held.
func (r *registrar) snapshot(serviceID string, checkIDs ...string) previous {
	f := previous{serviceID: serviceID, checks: make(map[string]*checkEntry)}
	if serviceID != "" {
		if e, ok := r.state.service(serviceID); ok {
			f.service = &e
		}
		checkIDs = append(r.state.checkIDsOf(serviceID), checkIDs...)
	}
	for _, id := range checkIDs {
		f.checks[id] = nil
		if e, ok := r.state.check(id); ok && e.from != fromAddress {
			f.checks[id] = &e
		}
	}
	return f
}

// same reports whether f and o contain the same definitions.
func (f previous) same(o previous) bool {
	if (f.service == nil) != (o.service == nil) || (f.service != nil && f.service.base != o.service.base) || len(f.checks) != len(o.checks) {
		return false
	}
	for id, e := range f.checks {
		other, ok := o.checks[id]
		if !ok || (e == nil) != (other == nil) || (e != nil && e.def != other.def) {
			return false
		}
	}
	return true
}

// rollBack undoes a failed change, given snapshots taken before and after it. It does nothing if
// the registrations have changed again since. The caller must not hold any lock.
func (l *Local) rollBack(before, after previous, cause error) {
	var ids []string
	for _, f := range []previous{before, after} {
		for id := range f.checks {
			if _, ok := after.checks[id]; !ok {
				after.checks[id] = nil
			}
			ids = append(ids, id)
		}
	}
	saved, err := l.reg.locked(func() error {
		if !after.same(l.reg.snapshot(after.serviceID, ids...)) {
			return nil
		}
		return l.reg.restore(before, after)
	})
	if err := errors.Join(err, saved.waitBriefly()); err != nil {
		l.deps.Logger.Error("The servers refused a registration, and the previous one could not be restored; register it again",
			zap.String("service", before.serviceID), zap.Strings("checks", ids), zap.NamedError("cause", cause), zap.Error(err))
	}
}

// restore undoes a change, given snapshots taken before and after it. mu must be held.
func (r *registrar) restore(before, after previous) error {
	var errs []error
	if before.service == nil && after.service != nil {
		errs = append(errs, r.files.remove(r.files.servicePath(before.serviceID)))
		r.dropService(before.serviceID, r.state.checkIDsOf(before.serviceID))
	}
	if e := before.service; e != nil && (after.service == nil || after.service.base != e.base || after.service.token != e.token) {
		p := &servicePlan{service: e.base, token: e.token, sidecar: e.sidecar, container: e.container}
		if e.from == fromAPI {
			errs = append(errs, r.files.saveService(p))
		} else {
			errs = append(errs, r.files.remove(r.files.servicePath(before.serviceID)))
		}
		errs = append(errs, r.start(change{from: e.from, service: p}))
	}
	for id := range after.checks {
		if before.checks[id] == nil {
			errs = append(errs, r.files.removeCheck(id), r.dropCheck(id))
		}
	}
	for id, e := range before.checks {
		if now := after.checks[id]; e == nil || (now != nil && now.def == e.def && now.token == e.token) {
			continue
		}
		p := &checkPlan{id: id, def: e.def, ofService: e.ofService, check: e.check, token: e.token, callerToken: e.callerToken}
		if e.from == fromAPI {
			errs = append(errs, r.files.saveCheck(p))
		} else {
			errs = append(errs, r.files.remove(r.files.checkPath(id)))
		}
		state := savedState{ID: id, Status: e.check.Status, Output: e.check.Output, Unchecked: e.unchecked}
		if e.def != nil {
			state.Expires = time.Now().Add(e.def.TTL)
		}
		errs = append(errs, r.start(change{from: e.from, checks: []*checkPlan{p}, restored: map[string]savedState{id: state}}))
	}
	return errors.Join(errs...)
}
