package state

import (
	"iter"
	"slices"

	"consul.internal/model/catalog"
)

// This file decides which drains the feed attaches to a service's rules. A drain that selects only some nodes is attached only to
// the services with an instance on those nodes. Other services thus need no extra memory and no push.

// ofSomeNodes reports whether d drains all services on a subset of the nodes. The feed attaches such a drain only to the services
// with an instance on those nodes.
func ofSomeNodes(d *catalog.Drain) bool { return d.Service == "" && !d.Whole() }

// drains returns the drains that the feed attaches to a service's rules, for both DNS and the mesh.
func (r ruleReader) drains(service string) []*catalog.Drain {
	var all []*catalog.Drain
	if r.loaded != nil {
		all = slices.Clone(r.loaded.drains)
	} else {
		all = allDrains(r.read(tableDrains))
	}
	if all = slices.DeleteFunc(all, func(d *catalog.Drain) bool { return !d.Affects(service) }); len(all) == 0 {
		return nil
	}
	unmatched := slices.DeleteFunc(slices.Clone(all), func(d *catalog.Drain) bool { return !ofSomeNodes(d) })
	if len(unmatched) > 0 {
		for i := range r.instances(service) {
			if unmatched = slices.DeleteFunc(unmatched, func(d *catalog.Drain) bool { return d.Covers(i) }); len(unmatched) == 0 {
				break
			}
		}
	}
	if len(unmatched) == len(all) {
		return nil
	}
	return slices.DeleteFunc(all, func(d *catalog.Drain) bool { return slices.Contains(unmatched, d) })
}

// instances iterates over the instances of a service and its endpoints in the mesh, without their checks.
func (r ruleReader) instances(service string) iter.Seq[*catalog.Instance] {
	return func(yield func(*catalog.Instance) bool) {
		named, _ := first[*nameRow](r.read(tableNames), tableNames, primary, nameKey(service))
		endpoints := matching[*serviceRow](r.read(tableServices), tableServices, byConnect, nameKey(service))
		for _, rows := range []iter.Seq[*serviceRow]{named.all(), endpoints} {
			for row := range rows {
				if !yield(bareInstance(r.read(tableNodes), row)) {
					return
				}
			}
		}
	}
}

// covered yields the case-folded DNS and mesh service names of each instance that d covers. Names may repeat. For the drain of a
// node, it reads only that node. A zone can be set on an instance, so the drain of a zone reads the instances of all nodes.
func (r ruleReader) covered(d *catalog.Drain) iter.Seq[string] {
	return func(yield func(string) bool) {
		prefix := ""
		if d.Node() != "" {
			prefix = nodeKey(d.Node())
		}
		for n := range withPrefix[*catalog.Node](r.read(tableNodes), tableNodes, primary, prefix) {
			if !d.MatchesNode(n) {
				continue
			}
			for row := range withPrefix[*serviceRow](r.read(tableServices), tableServices, primary, nodeKey(n.Name)) {
				if !d.Covers(&catalog.Instance{Node: n, Service: row.Service}) {
					continue
				}
				for _, name := range namesOf(row) {
					if name != "" && !yield(name) {
						return
					}
				}
			}
		}
	}
}

// coverageChanged finds the instances under a drain that has started or ended, and the instances that have moved into or out of a
// drain's scope. It makes the commit send their services' rules to the feed.
func (t *Txn) coverageChanged() {
	for _, d := range t.rules.drains {
		for name := range (ruleReader{read: t.reader}).covered(d) {
			t.rulesChanged(name)
		}
	}
	drains := slices.DeleteFunc(allDrains(t.reader(tableDrains)), func(d *catalog.Drain) bool { return !ofSomeNodes(d) })
	drains = append(drains, t.rules.drains...) // an instance may have left a drain that ended in the same transaction
	if len(drains) == 0 {
		return
	}
	for _, key := range t.instances.list {
		var before, after placement
		if row, ok := first[*serviceRow](t.base, tableServices, primary, key); ok {
			before = placement{namesOf(row), bareInstance(t.base, row)}
		}
		if row, ok := get[*serviceRow](t, tableServices, key); ok {
			after = placement{namesOf(row), t.bareInstance(row)}
		}
		if !slices.ContainsFunc(drains, func(d *catalog.Drain) bool { return before.under(d) != after.under(d) }) {
			continue
		}
		for _, name := range append(before.names[:], after.names[:]...) {
			if name != "" {
				t.rulesChanged(name)
			}
		}
	}
}

// placement pairs an instance with its DNS and mesh service names. The zero value stands for an instance that does not exist.
type placement struct {
	names    [2]string
	instance *catalog.Instance
}

// under returns p's service names if d covers p's instance, and empty names otherwise.
func (p placement) under(d *catalog.Drain) (names [2]string) {
	if p.instance != nil && d.Covers(p.instance) {
		return p.names
	}
	return names
}
