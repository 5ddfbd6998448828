package view

import (
	"context"
	"maps"
	"slices"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
)

// Refresh brings the mirror's copies of the instances that c selects up to its position, and reports whether that has succeeded before
// ctx was done. It covers idle entries and the full copy. A copy that cannot be renewed stays as it is.
func (m *Mirror) Refresh(ctx context.Context, c *arrival.Change) bool {
	r := refresh{change: c, upstream: &m.upstream, entries: &m.entries, full: &m.full}
	return sleep.Poll(ctx, func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		if r.step() {
			return true
		}
		if session := m.upstream.session.Load(); session != nil && !r.pinged { // only a heartbeat advances unchanged names
			r.pinged = true
			notify.Signal(session.ping)
		}
		return false
	})
}

// Held returns the mirror's newest copies of the services and endpoints that c names. It subscribes to nothing.
func (m *Mirror) Held(c *arrival.Change) map[Subject]*Service {
	m.mu.Lock()
	defer m.mu.Unlock()
	var subjects []Subject
	if c.AllServices {
		subjects = slices.AppendSeq(slices.Collect(maps.Keys(m.entries.bySubject)), maps.Keys(m.full.names))
	}
	for _, name := range c.Services {
		subjects = append(subjects, ServiceSubject(name), EndpointsSubject(name))
	}
	held := map[Subject]*Service{}
	for _, s := range subjects {
		service := m.full.content(s).service
		if e := m.entries.bySubject[s]; e != nil && e.value.Load() != nil {
			if own := e.value.Load().service; service == nil || (own != nil && own.Index >= service.Index) {
				service = own
			}
		}
		if service != nil {
			held[s] = service
		}
	}
	return held
}

// OnFullChange is like OnChange for the names of the full copy.
func (m *Mirror) OnFullChange(changed func(Subject)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.full.listeners = m.full.listeners.with(changed)
}

// HasEntry reports whether a lookup of s needs no further room in the Budget.
func (m *Mirror) HasEntry(s Subject) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries.bySubject[s] != nil
}

// refresh is one call of Mirror.Refresh. The caller of each method holds the mirror's mu.
type refresh struct {
	change   *arrival.Change
	upstream *upstream
	entries  *entryTable
	full     *fullCopy

	pinged, searched bool
	lagging          []Subject
}

// step reports whether no copy lags any more. It first waits for the session to reach the position, because an older copy may still be
// on its way.
func (r *refresh) step() bool {
	if !r.searched {
		if r.upstream.connected() && !r.reached(r.upstream.floor) {
			return false
		}
		if want := Position(r.change.Position); r.upstream.opening.before(want) && r.reached(r.upstream.floor) {
			r.upstream.opening = want // the names that are first looked up later must have the change too
		}
		r.search()
	}
	r.lagging = slices.DeleteFunc(r.lagging, func(s Subject) bool { return !r.entryLags(s) && !r.fullLags(s) })
	return len(r.lagging) == 0
}

// search lists the copies that lag, and subscribes to the idle ones.
func (r *refresh) search() {
	r.searched = true
	for s, e := range r.entries.bySubject {
		if r.entryLags(s) {
			r.lagging = append(r.lagging, s)
			r.entries.subscribe(e)
		}
	}
	for s := range r.full.names {
		if r.fullLags(s) {
			r.lagging = append(r.lagging, s)
		}
	}
}

func (r *refresh) entryLags(s Subject) bool {
	e := r.entries.bySubject[s]
	return e != nil && r.lags(s, e.value.Load())
}

func (r *refresh) fullLags(s Subject) bool {
	n := r.full.names[s]
	if n == nil {
		return false
	}
	if r.full.state == FullCurrent && r.reached(r.full.proof.resume()) {
		return r.lacksDrain(n.value)
	}
	return r.lags(s, n.value) && r.lags(s, r.full.value(s))
}

func (r *refresh) lags(s Subject, v *value) bool {
	if v == nil || v.service == nil {
		return false
	}
	return r.lacksDrain(v) || (!r.reached(v.resume()) && r.change.Concerns(s.Name, v.service.Instances))
}

// lacksDrain reports whether v has a drained instance without its drain. A position alone proves nothing after the disks of all servers
// were put back, because the servers then use the same indexes again.
func (r *refresh) lacksDrain(v *value) bool {
	if v == nil || v.service == nil || r.change.IsMaintenance() {
		return false
	}
	var drains []*catalog.Drain
	if v.service.Rules != nil {
		drains = v.service.Rules.Drains
	}
	return r.change.IsMissingFrom(r.change.Datacenter, v.service.Instances, drains)
}

func (r *refresh) reached(t Position) bool {
	want := Position(r.change.Position)
	return t.sameLife(want) && !t.before(want)
}
