package agent

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// A check that is registered again, edited or renumbered keeps its status until its next result.
// It takes that status from its predecessor, which is usually the check that has its ID.
//
// IDs alone are not enough, because a check without an explicit ID is numbered by its place in its service.
// When a second check is added, "service:web" becomes "service:web:1", and when the first of three is removed, "service:web:3" becomes
// "service:web:2". The function renamed therefore pairs the old and the new checks of a service by their traits, most similar first.
// A request, a reload and a restart all use it.
//
// A check without a predecessor must neither remove a healthy instance from query results nor add a failing instance to them.
// It therefore starts with the failure of its instance, if there is one; see failures.

// traits identify a check apart from its ID. They contain no secrets, and are saved with the check's result.
type traits struct {
	ServiceID string               `json:",omitempty"`
	Numbered  bool                 `json:",omitempty"` // the ID comes from the check's place in its service
	Kind      definition.CheckKind `json:",omitempty"`
	Target    string               `json:",omitempty"` // fingerprint of what the check tests
	Content   string               `json:",omitempty"` // fingerprint of the definition without its ID
}

func traitsOf(d *definition.Check) traits {
	content := *d
	content.ID = ""
	target := definition.Check{
		HTTP: d.HTTP, TCP: d.TCP, UDP: d.UDP, GRPC: d.GRPC, H2PING: d.H2PING, Args: d.Args, DockerContainerID: d.DockerContainerID,
		OSService: d.OSService, AliasNode: d.AliasNode, AliasService: d.AliasService,
	}
	return traits{
		ServiceID: d.ServiceID, Numbered: d.Numbered(), Kind: d.Kind(), Target: definitionSum(target), Content: definitionSum(content),
	}
}

// definitionSum returns a fingerprint of what a check does. A new token does not change it.
func definitionSum(def definition.Check) string {
	def.Token = ""
	data, _ := json.Marshal(def) // a Definition always marshals
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// likeness is the degree of similarity between two checks of a service. A lower value means more similar.
type likeness int

const (
	sameContent likeness = iota
	sameTarget
	sameKind
	bothNumbered
)

// at returns a value that is equal for all checks with the given likeness. ok is false if that likeness does not identify the
// check. A TTL check has no target, so nothing but its ID identifies one that is not numbered.
func (t traits) at(level likeness) (key traits, ok bool) {
	hasTarget := t.Kind != "" && t.Kind != definition.TTLCheck
	key = traits{ServiceID: t.ServiceID}
	switch level {
	case sameContent:
		key.Content = t.Content
	case sameTarget:
		key.Target = t.Target
	case sameKind:
		key.Kind = t.Kind
	}
	return key, t.Numbered || (hasTarget && level <= sameTarget)
}

// formerCheck is a check from before a change, which may be the predecessor of a new one.
type formerCheck struct {
	traits
	status catalog.Status
	stays  bool // the change keeps the check, so only a copy of it can continue it
}

func (f formerCheck) at(level likeness) (key traits, ok bool) {
	key, ok = f.traits.at(level)
	return key, ok && (!f.stays || level <= sameTarget)
}

// renamed pairs plans with former checks, and returns a map from plan ID to former check ID. A check that keeps its explicit ID is the same
// check whatever else has changed, so it is not paired. Among equally similar checks, a plan gets the one with its ID, and otherwise the
// one with the worst status, so that a wrong guess does not put a failing instance into query results.
func renamed(former map[string]formerCheck, plans []*checkPlan) map[string]string {
	former = maps.Clone(former)
	unpaired := make(map[string]traits, len(plans))
	for _, p := range plans {
		if _, stays := former[p.id]; p.def == nil || (stays && !p.def.Numbered()) {
			delete(former, p.id)
			continue
		}
		unpaired[p.id] = traitsOf(p.def)
	}
	pairs := make(map[string]string)
	pair := func(id, old string) {
		pairs[id] = old
		delete(unpaired, id)
		delete(former, old)
	}
	for level := sameContent; level <= bothNumbered; level++ {
		for id, t := range unpaired {
			key, ok := t.at(level)
			if oldKey, oldOK := former[id].at(level); ok && oldOK && key == oldKey {
				pair(id, id)
			}
		}
		similar := worstFirst(former, level)
		for _, p := range plans {
			key, ok := unpaired[p.id].at(level)
			if ids := similar[key]; ok && len(ids) > 0 {
				pair(p.id, ids[0])
				similar[key] = ids[1:]
			}
		}
	}
	return pairs
}

// worstFirst groups the IDs of the checks that have the given likeness. Each group starts with the worst status.
// Checks that are merely numbered alike may be unrelated, so they pass on a failure, but never a success.
func worstFirst(former map[string]formerCheck, level likeness) map[traits][]string {
	groups := make(map[traits][]string)
	ids := slices.Sorted(maps.Keys(former))
	statuses := []catalog.Status{catalog.Critical, catalog.Warning}
	if level != bothNumbered {
		statuses = append(statuses, catalog.Passing)
	}
	for _, status := range statuses {
		for _, id := range ids {
			if key, ok := former[id].at(level); ok && former[id].status == status {
				groups[key] = append(groups[key], id)
			}
		}
	}
	return groups
}

// failures maps each service ID to the service's worst status before a change. The node has the key "".
// A healthy service or node has no entry.
type failures map[string]catalog.Status

func (f failures) add(serviceID string, status catalog.Status) {
	if status == catalog.Critical || (status == catalog.Warning && f[serviceID] == "") {
		f[serviceID] = status
	}
}

// inherited returns the status that the new check p takes from its instance, or "".
// held is the status of the unrelated check that had its ID, or "".
// Without an inherited status, p would start with held, or, failing that, would not affect query results if it comes from a file.
func (f failures) inherited(p *checkPlan, from origin, held catalog.Status) catalog.Status {
	if p.def == nil || p.def.Status != "" || held == catalog.Critical {
		return ""
	}
	if held == "" && (from != fromFile || !p.runsLater()) {
		return "" // it starts as critical anyway
	}
	if f[""] == catalog.Critical {
		return catalog.Critical
	}
	return f[p.check.ServiceID]
}

// movedIDs returns the former IDs in the pairs that renamed has made.
func movedIDs(pairs map[string]string) map[string]bool {
	moved := make(map[string]bool, len(pairs))
	for _, old := range pairs {
		moved[old] = true
	}
	return moved
}

// predecessors returns the registered check that each plan continues, by the plan's ID. The change removes the checks in leaving.
// It keeps those in staying, so a plan continues one of them only if it tests the same target, or if both are numbered TTL checks.
//
// The returned entries are not copies, so that they still receive the results that arrive before the change is applied.
func (s *state) predecessors(from origin, plans []*checkPlan, leaving, staying []string) map[string]*checkEntry {
	s.mu.RLock()
	defer s.mu.RUnlock()
	found := make(map[string]*checkEntry, len(plans))
	former := make(map[string]formerCheck)
	add := func(id string, stays bool) {
		if e := s.checks[id]; e != nil && e.def != nil {
			former[id] = formerCheck{traitsOf(e.def), e.check.Status, stays}
		}
	}
	var changed []*checkPlan
	for _, p := range plans {
		e := s.checks[p.id]
		found[p.id] = e
		if e == nil || !reflect.DeepEqual(e.def, p.def) {
			changed = append(changed, p)
			add(p.id, false)
		}
	}
	if len(changed) == 0 {
		return found
	}
	for _, id := range staying {
		if _, planned := found[id]; !planned {
			add(id, true)
		}
	}
	for _, id := range leaving {
		add(id, false)
	}
	pairs := renamed(former, changed)
	moved, failing := movedIDs(pairs), s.failuresOf(changed)
	for _, p := range changed {
		if old, paired := pairs[p.id]; paired {
			found[p.id] = s.checks[old]
		} else if moved[p.id] {
			found[p.id] = nil
		}
		if s.hasResult(found[p.id]) {
			continue
		}
		var held catalog.Status
		if e := s.checks[p.id]; s.hasResult(e) {
			held = e.check.Status
		}
		if status := failing.inherited(p, from, held); status != "" {
			found[p.id] = &checkEntry{def: p.def, check: &catalog.Check{Status: status}, unchecked: status == catalog.Critical}
		}
	}
	return found
}

// failuresOf returns the failures of the node and of the services that the plans belong to. mu must be held.
func (s *state) failuresOf(plans []*checkPlan) failures {
	owners := map[string]bool{"": true}
	for _, p := range plans {
		owners[p.check.ServiceID] = true
	}
	failing := failures{}
	for id := range owners {
		for _, e := range s.byService[id] {
			if s.hasResult(e) {
				failing.add(id, e.check.Status)
			}
		}
	}
	return failing
}

// hasResult reports whether e has a status that another check can take. e may be nil. mu must be held.
func (s *state) hasResult(e *checkEntry) bool { return e != nil && e.def != nil && s.counts(e) }

// lastResult returns the result that the check p starts with when c is applied. ok is false if the check starts with the status in
// its definition. mu must be held.
func (s *state) lastResult(c *change, p *checkPlan) (last savedState, ok bool) {
	if saved, restored := c.restored[p.id]; restored {
		return saved, true
	}
	if p.def == nil || p.setsStatus(c.from) {
		return savedState{}, false
	}
	for _, e := range []*checkEntry{c.predecessors[p.id], s.checks[p.id]} {
		if s.hasResult(e) {
			return savedState{Status: e.check.Status, Output: e.check.Output, Unchecked: e.staysUnchecked()}, true
		}
	}
	return savedState{}, false
}

// setsStatus reports whether the plan's status replaces the result of its predecessor. That is so only for a request that registers a
// single check. In a service or a file, the status is the initial one, because programs and reloads resubmit these definitions unchanged.
func (p *checkPlan) setsStatus(from origin) bool {
	return from == fromAPI && !p.ofService && p.def != nil && p.def.Status != ""
}

// counts reports whether a check's status affects query results. A check that a reload has added to a healthy node or
// service does not count before its first result. mu must be held.
func (s *state) counts(e *checkEntry) bool {
	svc := s.services[e.check.ServiceID]
	return !e.pending || e.known != nil || (svc != nil && !svc.known)
}
