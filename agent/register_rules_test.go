package agent

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// modelAfter is the deregister_critical_service_after of the checks that have one.
const modelAfter = time.Minute

// draft is a check as its author sees it. The model knows the author's intent by serial, which the agent never sees.
type draft struct {
	serial   int // stays the same when the check is edited or renumbered
	id       string
	service  string
	kind     definition.CheckKind
	target   int // part of the name, and the port of a network check
	notes    int
	ttl      time.Duration
	status   catalog.Status
	deadline bool // has deregister_critical_service_after
}

func (d draft) address() string { return fmt.Sprintf("probe.test:%d", d.target) }

func (d draft) definition() definition.Check {
	def := definition.Check{
		ID: d.id, Name: fmt.Sprint("check ", d.target), Notes: fmt.Sprint(d.notes), ServiceID: d.service, Status: d.status,
	}
	if d.deadline {
		def.DeregisterCriticalServiceAfter = modelAfter
	}
	switch d.kind {
	case definition.TTLCheck:
		def.TTL = d.ttl
		return def
	case definition.TCPCheck:
		def.TCP = d.address()
	default:
		def.HTTP = "http://" + d.address()
	}
	def.Interval, def.Timeout = time.Second, 1000*time.Hour // a run lasts until the test gives it a result
	return def
}

// numbered returns the checks of a service with their IDs.
func numbered(service string, list []draft) []draft {
	out := slices.Clone(list)
	for i := range out {
		id := "service:" + service
		if len(out) > 1 {
			id = fmt.Sprint(id, ":", i+1)
		}
		out[i].id = cmp.Or(out[i].id, id)
	}
	return out
}

// expected is the state that the manual promises for a check.
type expected struct {
	draft
	from     origin
	now      catalog.Status
	hidden   bool // it has no result and does not count
	graced   bool // it has not run since a crash, so it ends no session
	expires  time.Time
	critical time.Time // start of deregister_critical_service_after
}

func (e *expected) set(status catalog.Status, at time.Time) {
	if status == catalog.Critical && (e.now != catalog.Critical || e.hidden) {
		e.critical = at
	}
	e.now, e.hidden, e.graced = status, false, false
}

// rules is the model: what docs/reference/checks.md says about changing a registration, and nothing of how the agent does it.
type rules struct {
	services map[string]origin
	checks   map[string]*expected
	started  time.Time
	lost     bool // the files are being applied after a restart that has lost the results
}

// put registers checks from one source. before are the checks at the start of the request or reload. fresh is true if the service is
// new too.
func (m *rules) put(before map[string]*expected, from origin, fresh bool, list ...draft) {
	for _, d := range list {
		holder := before[d.id]
		if from == fromFile && holder != nil && holder.draft.definitionEquals(d) {
			holder.from = from // a reload does not touch an unchanged check
			m.checks[d.id] = holder
			continue
		}
		e := &expected{draft: d, from: from, now: cmp.Or(d.status, catalog.Critical), critical: time.Now(), expires: time.Now().Add(d.ttl)}
		last := lastOf(before, d)
		if last != nil {
			e.now, e.graced = last.now, last.graced
		} else {
			e.hidden = from == fromFile && !fresh && d.kind != definition.TTLCheck && d.status == ""
		}
		// A new check does not improve the health of its instance before it has run.
		improves := e.hidden || e.now != catalog.Critical
		if failure := failureOf(before, d.service); failure != "" && improves && d.status == "" && !m.lost && isNew(before, d, list) {
			e.now, e.hidden, e.graced = failure, false, failure == catalog.Critical
		}
		m.checks[d.id] = e
	}
}

// failureOf returns critical if a service or its node is critical, warning if the service has a warning, and otherwise "".
func failureOf(checks map[string]*expected, service string) (failure catalog.Status) {
	for _, e := range checks {
		switch {
		case e.hidden:
		case e.now == catalog.Critical && (e.service == service || e.service == ""):
			return catalog.Critical
		case e.now == catalog.Warning && e.service == service:
			failure = catalog.Warning
		}
	}
	return failure
}

// isNew reports whether d, which is in list, continues no check that counts.
func isNew(before map[string]*expected, d draft, list []draft) bool {
	for _, e := range before {
		if e.serial == d.serial {
			return e.hidden
		}
	}
	holder := before[d.id]
	return holder == nil || holder.hidden || slices.ContainsFunc(list, func(o draft) bool { return o.serial == holder.serial })
}

func (d draft) definitionEquals(o draft) bool {
	d.serial = o.serial
	return d == o
}

// lastOf returns the check whose status d keeps: the same check under any ID, or else the check that had its ID.
func lastOf(before map[string]*expected, d draft) *expected {
	for _, e := range before {
		if e.serial == d.serial && !e.hidden {
			return e
		}
	}
	if e := before[d.id]; e != nil && !e.hidden {
		return e
	}
	return nil
}

// register is PUT /v1/agent/service/register.
func (m *rules) register(service string, list []draft, replace bool) {
	before := maps.Clone(m.checks)
	if replace {
		m.dropChecks(func(e *expected) bool { return e.service == service })
	}
	m.services[service] = fromAPI
	m.put(before, fromAPI, false, numbered(service, list)...)
	for id, e := range m.checks {
		if before[id] == e && slices.ContainsFunc(list, func(d draft) bool { return d.serial == e.serial }) {
			e.serial = -e.serial // the copy under the new ID is now the author's check
		}
	}
}

// registerCheck is PUT /v1/agent/check/register.
func (m *rules) registerCheck(d draft) {
	before := maps.Clone(m.checks)
	if d.status != "" {
		before = nil // an explicit status
	}
	m.put(before, fromAPI, false, d)
}

func (m *rules) dropChecks(match func(*expected) bool) {
	maps.DeleteFunc(m.checks, func(_ string, e *expected) bool { return match(e) })
}

func (m *rules) deregister(service string) {
	delete(m.services, service)
	m.dropChecks(func(e *expected) bool { return e.service == service })
}

// reload applies the files: they take over the IDs that they define, and lose those that they no longer define.
func (m *rules) reload(f *drafts) {
	before := maps.Clone(m.checks)
	for id, from := range m.services {
		if _, defined := f.services[id]; from == fromFile && !defined {
			m.deregister(id)
		}
	}
	m.dropChecks(func(e *expected) bool { return e.from == fromFile })
	for id, list := range f.services {
		m.put(before, fromFile, m.services[id] == 0, numbered(id, list)...)
		m.services[id] = fromFile
	}
	m.put(before, fromFile, false, slices.Collect(maps.Values(f.alone))...)
}

// restart is a start with the files f. quick is true after an orderly stop of at most 30 s. listed are the IDs in the catalog.
func (m *rules) restart(f *drafts, quick bool, listed map[string]catalog.Status) {
	quick = quick && len(m.services)+len(m.checks) > 0 // otherwise it is a first start
	m.expire()
	before := maps.Clone(m.checks)
	m.lost = !quick
	m.reload(f)
	m.lost = false
	m.started = time.Now()
	for id, e := range m.checks {
		e.critical = time.Now()
		last := lastOf(before, e.draft)
		if last != nil && last.kind == definition.TTLCheck && e.kind == definition.TTLCheck {
			if last.expires.After(time.Now()) && last.expires.Before(e.expires) {
				e.expires = last.expires // a TTL goes on
			}
			if !e.expires.After(time.Now()) {
				e.expires = time.Now().Add(e.ttl)
			}
			continue
		}
		if quick {
			continue
		}
		e.now, e.hidden = catalog.Critical, false
		if _, known := listed[id]; e.from == fromFile && (!known || e.kind == definition.TTLCheck) {
			e.now = cmp.Or(e.status, catalog.Critical)
		}
		e.graced = e.now == catalog.Critical
	}
}

// expire applies the TTLs that have run out.
func (m *rules) expire() {
	for _, e := range m.checks {
		if e.kind == definition.TTLCheck && !e.expires.After(time.Now()) {
			e.set(catalog.Critical, e.expires)
		}
	}
}

// tick applies the timers of a running agent.
func (m *rules) tick() {
	m.expire()
	if time.Since(m.started)%reapInterval != 0 {
		return
	}
	for _, e := range maps.Clone(m.checks) {
		if e.deadline && e.service != "" && e.now == catalog.Critical && time.Since(e.critical) >= modelAfter {
			m.deregister(e.service)
		}
	}
}

// statuses returns the status of each check, or only of those that count.
func (m *rules) statuses(withHidden bool) map[string]catalog.Status {
	out := map[string]catalog.Status{}
	for id, e := range m.checks {
		if withHidden || !e.hidden {
			out[id] = e.now
		}
	}
	return out
}
