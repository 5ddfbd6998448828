package agent

import (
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
	ttlStarted func(c *catalog.Check, ttl time.Duration, restored bool) error
	// callers is nil until the configuration files have been loaded.
	callers atomic.Pointer[fileCallers]

	// mu serializes changes. File writes are queued while it is held. Reads do not need it.
	mu sync.Mutex
}

func hasCheck(plans []*checkPlan, id string) bool {
	return slices.ContainsFunc(plans, func(p *checkPlan) bool { return p.id == id })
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
	var add []*checkPlan
	for _, p := range c.checks {
		old, ok := r.state.check(p.id)
		if ok && keepsResult(&old, p, c.from) && reflect.DeepEqual(old.def, p.def) {
			continue // an unchanged check keeps running
		}
		// A late result of the old check must not be reported for the new one.
		r.runner.Remove(p.id)
		if p.def == nil {
			continue
		}
		add = append(add, p)
		if after := p.def.DeregisterCriticalServiceAfter; after > 0 && after < minDeregisterAfter {
			r.log.Warn("check has deregister interval below minimum; the minimum is used", zap.String("check", p.id),
				zap.Duration("deregister_interval", after), zap.Duration("minimum_deregister_interval", minDeregisterAfter))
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
	sidecar := c.service != nil && c.service.sidecar != nil
	for _, p := range add {
		// A TTL keeps counting down across a restart.
		var left = p.def.TTL
		saved, restored := c.restored[p.id]
		if restored {
			left = ttlLeft(saved, p.def.TTL)
		}
		if err := r.runner.Add(p.id, p.def, left); err != nil {
			return err
		}
		if saved.unchecked {
			r.runner.StayCritical(p.id)
		}
		if wait := r.proxyStart(); sidecar && wait > 0 && (!restored || saved.unchecked) {
			r.runner.RunAfter(p.id, wait)
		} else {
			r.runner.RunNow(p.id)
		}
		if e, ok := r.state.check(p.id); ok && p.def.Kind() == definition.TTLCheck {
			if err := r.ttlStarted(e.check, left, restored); err != nil {
				return err
			}
		}
	}
	return nil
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
		r.log.Warn("Service name will not be discoverable via DNS due to invalid characters. "+
			"Valid characters include all alpha-numerics and dashes", zap.String("service", p.service.Name))
	}
	for _, tag := range tags {
		r.log.Warn("Service tag will not be discoverable via DNS due to invalid characters. "+
			"Valid characters include all alpha-numerics and dashes", zap.String("service", p.service.Name), zap.String("tag", tag))
	}
}

// enable registers a maintenance check. mu must be held.
func (r *registrar) enable(p *checkPlan) error {
	if _, on := r.state.check(p.id); on {
		return nil
	}
	if err := r.files.saveCheck(p); err != nil {
		return err
	}
	r.state.apply(change{from: fromAPI, checks: []*checkPlan{p}})
	return nil
}
