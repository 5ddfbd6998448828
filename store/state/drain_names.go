package state

import (
	"slices"

	"consul.internal/model/catalog"
)

// This file lets a drain keep the names of the services whose instances are deregistered under it, as when their machines are
// shut down. The Failover of the policy "*" then still applies to them.

// maxKeptNames limits the names that one drain keeps.
const maxKeptNames = 20_000

// drainRow is a stored drain. Release 0.3.0 reads it as a catalog.Drain, and skips the other fields.
type drainRow struct {
	*catalog.Drain
	// KeepsNames is set by a leader whose servers all maintain Names.
	KeepsNames bool     `cbor:",omitempty"`
	Names      []string `cbor:",omitempty"` // case-folded and sorted
}

func (r *drainRow) keeps(service string) bool {
	_, found := slices.BinarySearch(r.Names, catalog.Fold(service))
	return found
}

// inheritedNames returns the names that a new drain takes over from those within it, because that is how a drain is extended.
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

// InheritsNames reports whether a drain takes over names that other drains keep.
func (s *State) InheritsNames(d *catalog.Drain) bool {
	return len(inheritedNames(d, drainRows(s.read(nil)))) > 0
}

// namesOf returns the case-folded names of an instance in DNS and in the mesh. The second may be "".
func namesOf(row *serviceRow) [2]string {
	return [2]string{catalog.Fold(row.Service.Name), catalog.Fold(row.Service.MeshService())}
}

// namesReturn feeds the ordinary rules for the names of a new instance, if a drain has kept them.
func (t *Txn) namesReturn(row *serviceRow) {
	for _, r := range drainRows(t.reader(tableDrains)) {
		for _, name := range namesOf(row) {
			if r.keeps(name) {
				t.rulesChanged(name)
			}
		}
	}
}

// keepNames adds the names of an instance that is about to lose them to the drains that cover it.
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

// keptBy returns the drain that keeps the name of a service longest, or nil.
func (r ruleReader) keptBy(service string) (longest *catalog.Drain) {
	for _, row := range drainRows(r.read(tableDrains)) {
		if row.keeps(service) && (longest == nil || row.Until.After(longest.Until)) {
			longest = row.Drain
		}
	}
	return longest
}

// addKept adds the names that drains keep.
func (r ruleReader) addKept(to *ordered) {
	for _, row := range drainRows(r.read(tableDrains)) {
		for _, name := range row.Names {
			to.add(name)
		}
	}
}

// keptNamesChanged updates the feed and the virtual addresses after a drain has begun or ceased to keep its names.
func (t *Txn) keptNamesChanged(r *drainRow) {
	for _, name := range r.Names {
		t.releaseVirtual(name)
		t.rulesChanged(name)
	}
}
