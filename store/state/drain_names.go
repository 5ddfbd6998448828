package state

import (
	"slices"

	"consul.internal/model/catalog"
)

// This file lets a drain remember service names. Drained instances are often deregistered, for example when their machines shut
// down. The drain keeps their service names, so that the Failover of the traffic policy "*" still applies to those services.

// maxKeptNames limits how many names of deregistered services one drain keeps.
const maxKeptNames = 20_000

// drainRow is a stored drain.
type drainRow struct {
	*catalog.Drain
	// KeepsNames enables Names. It is unset in the drains of early releases.
	KeepsNames bool     `cbor:",omitempty"`
	Names      []string `cbor:",omitempty"` // services that lost a drained instance; case-folded and sorted
}

func (r *drainRow) keeps(service string) bool {
	_, found := slices.BinarySearch(r.Names, catalog.Fold(service))
	return found
}

// inheritedNames returns the service names that the new drain d takes over from existing drains. A drain remembers the service
// names of its deregistered instances. d inherits them from each drain that it covers completely, because users extend a drain by
// starting a new drain over the same instances.
func inheritedNames(d *catalog.Drain, others []*drainRow) (names []string) {
	for _, o := range others {
		if d.Includes(o.Drain) {
			names = append(names, o.Names...)
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !d.Affects(name) })
	slices.Sort(names)
	names = slices.Compact(names)
	return slices.Clone(names[:min(len(names), maxKeptNames)])
}

// InheritsNames reports whether the new drain d would take over any service names from existing drains. A drain remembers the
// service names of its deregistered instances.
func (s *State) InheritsNames(d *catalog.Drain) bool {
	return len(inheritedNames(d, drainRows(s.read(nil)))) > 0
}

// namesOf returns an instance's case-folded service names: first for DNS, then for the mesh. The mesh name may be "".
func namesOf(row *serviceRow) [2]string {
	return [2]string{catalog.Fold(row.Service.Name), catalog.Fold(row.Service.MeshService())}
}

// namesReturn handles a new instance of a service that a drain remembers as having lost instances. It makes the commit send that
// service's ordinary rules to the feed again.
func (t *Txn) namesReturn(row *serviceRow) {
	for _, r := range drainRows(t.reader(tableDrains)) {
		for _, name := range namesOf(row) {
			if r.keeps(name) {
				t.rulesChanged(name)
			}
		}
	}
}

// keepNames records an instance's service names in the drains that cover the instance. Call it before deleting or renaming the
// instance.
func (t *Txn) keepNames(row *serviceRow) {
	for _, r := range drainRows(t.reader(tableDrains)) {
		if !r.KeepsNames || !r.Covers(t.bareInstance(row)) {
			continue
		}
		for _, name := range namesOf(row) {
			at, found := slices.BinarySearch(r.Names, name)
			if found || name == "" || !r.Affects(name) || len(r.Names) >= maxKeptNames {
				continue
			}
			r = &drainRow{r.Drain, true, slices.Insert(slices.Clone(r.Names), at, name)}
			t.put(tableDrains, joinKey(r.ID), r)
		}
	}
}

// keptBy returns the drain that remembers the given service because a drained instance was deregistered, or nil. Among several such
// drains, it picks the last to end.
func (r ruleReader) keptBy(service string) (longest *catalog.Drain) {
	for _, row := range drainRows(r.read(tableDrains)) {
		if row.keeps(service) && (longest == nil || row.Until.After(longest.Until)) {
			longest = row.Drain
		}
	}
	return longest
}

// addKept adds to the set all service names that drains keep.
func (r ruleReader) addKept(to *orderedSet) {
	for _, row := range drainRows(r.read(tableDrains)) {
		for _, name := range row.Names {
			to.add(name)
		}
	}
}

// KeptNames returns all service names that drains keep.
func (s *State) KeptNames() []string {
	var names orderedSet
	s.ruleReader().addKept(&names)
	return names.list
}

// keptNamesChanged updates the feed and the virtual addresses for the services in r.Names. Call it after the drain r has started or
// ended.
func (t *Txn) keptNamesChanged(r *drainRow) {
	for _, name := range r.Names {
		t.releaseVirtual(name)
		t.rulesChanged(name)
	}
}
