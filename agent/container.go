package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/internal/reconcile"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// containerCheck is the type and the ID prefix of the check that reports a container's built-in health check.
const containerCheck = "container"

// ContainerInstance is a service instance that a container offers. Values are shared and must not be modified.
type ContainerInstance struct {
	ContainerID   string
	ContainerName string
	Service       *definition.Service // ID must be set
	// Health is the result of the container's own health check, or "" if it has none.
	Health       catalog.Status
	HealthOutput string
	// Incomplete means that the instance must be registered again. Containers.Owned sets it if a check is missing, if the servers
	// have refused the service, or if another service has the same ID apart from letter case.
	Incomplete bool `json:"-"`
}

// Containers is the reconcile.Target for container services, keyed by service ID. It is the only way to register a service with the
// origin fromContainer. A configuration file or an HTTP request that registers the same ID takes the service over.
type Containers struct{ l *Local }

// Containers returns the reconcile.Target for container services. The target must not be used before Open.
func (l *Local) Containers() Containers { return Containers{l} }

// Owned returns the registered container services, keyed by service ID.
func (t Containers) Owned(context.Context) (map[string]*ContainerInstance, error) {
	owned := map[string]*ContainerInstance{}
	all, spellings := t.l.state.allServices(), map[string]int{}
	for id := range all {
		spellings[catalog.Fold(id)]++
	}
	for id, e := range all {
		if e.container == nil {
			continue
		}
		in := *e.container
		wanted, have := in.Service.CheckIDs(), t.l.state.checkIDsOf(id)
		if in.Health != "" {
			wanted = append(wanted, containerCheck+":"+id)
		}
		in.Incomplete = e.lastRefused || spellings[catalog.Fold(id)] > 1 ||
			slices.ContainsFunc(wanted, func(id string) bool { return !slices.Contains(have, id) })
		owned[id] = &in
	}
	return owned, nil
}

// Apply implements reconcile.Target. It writes all changes to disk together, and waits for the servers as RegisterService does. A
// refused instance is removed rather than rolled back, because its previous version may describe a container that has exited.
func (t Containers) Apply(ctx context.Context, changes []reconcile.Change[string, *ContainerInstance]) map[string]error {
	r, errs := t.l.reg, map[string]error{}
	var keys []string
	r.mu.Lock()
	first := t.l.syncer.passes.first()
	for _, c := range changes {
		if !c.Remove {
			if old, _ := r.state.service(c.Key); old.container.leavesTTLResultTo(c.Value) {
				_ = t.remove(c.Key) // the only possible error is an undeleted file, which putContainer overwrites
			}
			if errs[c.Key] = r.putContainer(c.Value); errs[c.Key] == nil {
				keys = append(keys, serviceKey(c.Key))
				continue
			}
		}
		errs[c.Key] = errors.Join(errs[c.Key], t.remove(c.Key))
	}
	version, _ := r.state.watch()
	saved := r.files.queue.group()
	r.mu.Unlock()
	diskErr := saved.waitBriefly()
	outcome := t.l.syncer.waitOutcome(ctx, first, version, keys...)

	r.mu.Lock()
	for _, c := range changes {
		if err := outcome[serviceKey(c.Key)]; err != nil {
			if errors.Is(err, fault.Denied) {
				err = fmt.Errorf(`containers.token may not write it; on an enrolled machine without that key, see "consul allow": %w`, err)
			}
			errs[c.Key] = errors.Join(fmt.Errorf("the servers refused the service %q: %w", c.Value.Service.Name, err), t.remove(c.Key))
		}
	}
	saved = r.files.queue.group()
	r.mu.Unlock()
	if err := errors.Join(diskErr, saved.waitBriefly()); err != nil {
		r.logUnsavedContainers(err)
	}
	return errs
}

// leavesTTLResultTo reports whether next belongs to a different container and would inherit the result of this instance's TTL
// check. The receiver may be nil.
func (in *ContainerInstance) leavesTTLResultTo(next *ContainerInstance) bool {
	return in != nil && in.ContainerID != next.ContainerID &&
		slices.ContainsFunc(in.Service.Checks, func(c definition.Check) bool { return c.TTL > 0 })
}

// otherSpelling returns the map key that differs from id only in letter case, or "". The catalog treats the two as the same ID.
func otherSpelling[V any](all map[string]V, id string) string {
	for other := range all {
		if other != id && catalog.EqualFold(other, id) {
			return other
		}
	}
	return ""
}

// otherSpellings returns the service ID and the check ID that differ from id only in case. Each is "" if there is none.
func (s *state) otherSpellings(id string) (service, check string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return otherSpelling(s.services, id), otherSpelling(s.checks, id)
}

// remove removes a service if it still belongs to a container. The registrar's lock must be held.
func (t Containers) remove(id string) error {
	if e, _ := t.l.state.service(id); e.container == nil {
		return nil
	}
	if other, _ := t.l.state.otherSpellings(id); other != "" {
		defer t.l.SyncNow() // The catalog ignores case, so the deregistration removes both services. Sync to restore the other service.
	}
	return t.l.deregisterService(id)
}

// putContainer registers an instance. mu must be held.
func (r *registrar) putContainer(in *ContainerInstance) error {
	p, err := r.cfg.planContainer(in)
	if err != nil {
		return err
	}
	c, err := r.containerChange(p)
	if err != nil {
		return err
	}
	return r.start(c)
}

// planContainer validates a container's instance and converts it to a servicePlan.
func (c *Config) planContainer(in *ContainerInstance) (*servicePlan, error) {
	p, err := c.planRegistered(in.Service)
	if err != nil {
		return nil, err
	}
	p.container = in
	for _, check := range p.checks {
		check.def.Untrusted = true
	}
	if in.Health != "" {
		id := containerCheck + ":" + p.service.ID
		p.checks = append(p.checks, &checkPlan{id: id, ofService: true, check: &catalog.Check{
			CheckID: id, Name: "Container health", Type: containerCheck, Status: in.Health, Output: in.HealthOutput,
			ServiceID: p.service.ID, ServiceTags: []string{},
		}})
	}
	return p, nil
}

// containerChange returns the change that registers the container service p. It fails if p would replace a non-container service or
// a check outside the service. Checks that were added to the service over HTTP are kept, and override container checks with the
// same ID. mu must be held.
func (r *registrar) containerChange(p *servicePlan) (change, error) {
	id := p.service.ID
	if e, ok := r.state.service(id); ok && e.container == nil {
		return change{}, fmt.Errorf("the service ID %q is in use by a configuration file or the HTTP API: "+
			"deregister that service if registrator has left it behind, or set another SERVICE_ID", id)
	}
	if other, _ := r.state.otherSpellings(id); other != "" {
		return change{}, fmt.Errorf("the service ID %q is in use as %q, and IDs ignore case: set another SERVICE_ID", id, other)
	}
	c := change{from: fromContainer, service: p}
	for _, check := range p.checks {
		_, other := r.state.otherSpellings(check.id)
		switch e, ok := r.state.check(check.id); {
		case other != "", ok && e.check.ServiceID != id:
			return change{}, fmt.Errorf("the check ID %q is in use outside this service: set another SERVICE_ID", check.id)
		case !ok || e.from == fromContainer:
			c.checks = append(c.checks, check)
		}
	}
	return c, nil
}

// replaceContainer updates the persisted container services before the change c registers a service. If the service ID belonged to
// a container, it removes that container's file and obsolete checks. If the new service belongs to a container, it saves the
// instance. mu must be held.
func (r *registrar) replaceContainer(c *change) error {
	id := c.service.service.ID
	var errs []error
	old, _ := r.state.service(id)
	if old.container == c.service.container {
		return nil // there is no container, or only the token changes
	}
	if old.container != nil {
		errs = append(errs, r.files.remove(r.files.containerPath(id)))
		for _, check := range r.state.checkIDsOf(id) {
			if e, _ := r.state.check(check); e.from == fromContainer && !hasCheck(c.checks, check) {
				c.dropChecks = append(c.dropChecks, check)
				errs = append(errs, r.files.removeCheck(check))
			}
		}
	}
	if c.service.container != nil && c.restored == nil {
		errs = append(errs, r.files.write(r.files.containerPath(id), savedContainer{fileFormat, r.cfg.BootID, c.service.container}))
	}
	return errors.Join(errs...)
}
