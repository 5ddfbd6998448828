package agent

import (
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/checks"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// registrar applies changes to the disk, the state and the running checks, and keeps them
// consistent.
type registrar struct {
	cfg    *Config
	log    *zap.Logger
	files  *files
	state  *state
	runner *checks.Runner
	ports  *ports
	proxy  Proxy // optional
	// ttlStarted is called with mu held when a TTL check starts; see ttlStates.started.
	ttlStarted func(e *checkEntry, ttl time.Duration, saved savedState) error
	// callers is nil until the configuration files have been loaded.
	callers atomic.Pointer[fileCallers]

	// mu serializes changes. File writes are queued while it is held. Reads do not need it.
	mu      sync.Mutex
	closing bool // requests are refused, because their checks could not start
}

// locked calls do with mu held, and returns the files that do has queued. The caller waits for them without the lock, so that a disk that
// hangs blocks no other change.
func (r *registrar) locked(do func() error) (*fileGroup, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := do()
	return r.files.queue.group(), err
}

func hasCheck(plans []*checkPlan, id string) bool {
	return slices.ContainsFunc(plans, func(p *checkPlan) bool { return p.id == id })
}

// idsOf returns the set of the plans' IDs.
func idsOf(plans []*checkPlan) map[string]bool {
	ids := make(map[string]bool, len(plans))
	for _, p := range plans {
		ids[p.id] = true
	}
	return ids
}

// start applies a change to the state and the running checks. mu must be held.
func (r *registrar) start(c change) error {
	if c.service == nil && len(c.checks) == 0 && len(c.dropChecks) == 0 {
		return nil
	}
	if c.service != nil {
		if err := r.replaceContainer(&c); err != nil {
			return err
		}
	}
	if c.predecessors == nil && c.restored == nil {
		c.predecessors = r.state.predecessors(c.from, c.checks, c.dropChecks, r.numberedChecks(c.service))
	}
	var add, renew []*checkPlan
	for _, p := range c.checks {
		old, _ := r.state.check(p.id)
		if p.def != nil && reflect.DeepEqual(old.def, p.def) && !p.setsStatus(c.from) {
			// An unchanged check keeps running. Otherwise frequent registrations would keep a slow check from ever failing.
			if c.requested && p.def.Kind() == definition.TTLCheck {
				r.runner.RestartTTL(p.id)
				renew = append(renew, p)
			}
			continue
		}
		// A late result of the old check must not be reported for the new one.
		r.runner.Remove(p.id)
		if old.isTTL() {
			if err := r.files.remove(r.files.statePath(p.id)); err != nil { // a new TTL check writes the file again
				return err
			}
		}
		if p.def != nil {
			add = append(add, p)
		}
	}
	for _, id := range c.dropChecks {
		r.runner.Remove(id)
	}
	if len(add) == 0 && r.state.has(c) {
		return nil // skip an unchanged service on reload
	}
	r.state.apply(c)
	if c.service != nil {
		r.updateProxy(c.service.service.ID) // a sidecar must be listening before its check runs
	}
	var errs []error
	for _, p := range add {
		errs = append(errs, r.run(&c, p))
	}
	for _, p := range renew {
		e, _ := r.state.check(p.id)
		errs = append(errs, r.ttlStarted(&e, p.def.TTL, savedState{}))
	}
	return errors.Join(errs...)
}

// numberedChecks returns the IDs of the registered checks of a service that have no explicit ID. p may be nil.
func (r *registrar) numberedChecks(p *servicePlan) []string {
	if p == nil {
		return nil
	}
	return slices.DeleteFunc(r.state.checkIDsOf(p.service.ID), func(id string) bool {
		e, _ := r.state.check(id)
		return e.def == nil || !e.def.Numbered()
	})
}

// run starts the check p, which the change c has put into the state. mu must be held.
func (r *registrar) run(c *change, p *checkPlan) error {
	if after := p.def.DeregisterCriticalServiceAfter; after > 0 && after < minDeregisterAfter {
		r.log.Warn("check has deregister interval below minimum; the minimum is used", zap.String("check", p.id),
			zap.Duration("deregister_interval", after), zap.Duration("minimum_deregister_interval", minDeregisterAfter))
	}
	saved, restored := c.restored[p.id]
	left := ttlLeft(saved, p.def.TTL) // a TTL keeps counting down across a restart
	if err := r.runner.Add(p.id, p.def, left); err != nil {
		return err
	}
	e, _ := r.state.check(p.id)
	sidecar := c.service != nil && c.service.sidecar != nil
	if wait := r.proxyStart(); sidecar && wait > 0 && (!restored || saved.Unchecked) {
		r.runner.RunAfter(p.id, wait)
	} else {
		r.runner.RunNow(p.id)
	}
	// A persisted check without a readable state starts as critical, now and at the next start. Leave a damaged file as it is.
	stateless := c.from == fromAPI && c.restored != nil && !restored && e.check.Status == catalog.Critical
	if !e.isTTL() || stateless {
		return nil
	}
	return r.ttlStarted(&e, left, saved)
}

// dropService removes a service from the state and stops its checks. mu must be held.
func (r *registrar) dropService(id string, checkIDs []string) {
	r.state.apply(change{dropService: id})
	r.updateProxy(id)
	for _, check := range checkIDs {
		r.runner.Remove(check)
	}
}

// dropCheck removes a check, if it exists. mu must be held.
func (r *registrar) dropCheck(id string) error {
	if _, ok := r.state.check(id); !ok {
		return nil
	}
	if err := r.files.removeCheck(id); err != nil {
		return err
	}
	r.runner.Remove(id)
	r.state.apply(change{dropChecks: []string{id}})
	return nil
}

// warnUndiscoverable logs a warning if the service's name or any of its tags is not valid in DNS.
func (r *registrar) warnUndiscoverable(p *servicePlan) {
	name, tags := definition.Undiscoverable(p.service.Name, p.service.Tags)
	if name {
		r.log.Warn("Service name may not be discoverable via DNS due to invalid characters. "+
			"Valid characters include all alpha-numerics and dashes", zap.String("service", p.service.Name))
	}
	for _, tag := range tags {
		r.log.Warn("Service tag may not be discoverable via DNS due to invalid characters. "+
			"Valid characters include all alpha-numerics and dashes", zap.String("service", p.service.Name), zap.String("tag", tag))
	}
}
