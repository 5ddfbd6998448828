package state

import (
	"iter"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/catalog"
)

const (
	tableDrains = "drains"
	keyDrains   = "drains" // any drain
)

func drainTable() table {
	return table{
		level:  capability.Steering,
		record: func() any { return &drainRow{Drain: new(catalog.Drain)} },
		schema: &memdb.TableSchema{Name: tableDrains, Indexes: indexSchemas(
			newIndex(primary, true, func(d *drainRow) (string, bool) { return joinKey(d.ID), true }),
		)},
	}
}

// Drains returns the drains of this datacenter, sorted by ID. The result may include expired drains, because the state reads no
// clock.
func (s *State) Drains(ws memdb.WatchSet) (uint64, []*catalog.Drain) {
	tx := s.read(ws)
	return indexAt(tx, ws, keyDrains, nil), allDrains(tx)
}

func allDrains(tx *memdb.Txn) (all []*catalog.Drain) {
	for _, row := range drainRows(tx) {
		all = append(all, row.Drain)
	}
	return all
}

func drainRows(tx *memdb.Txn) []*drainRow {
	return slices.Collect(withPrefix[*drainRow](tx, tableDrains, primary, ""))
}

// StartDrain stores a validated drain, whose ID must be unused. If keepNames is true, the drain remembers the service names of
// drained instances that are deregistered.
func (t *Txn) StartDrain(d *catalog.Drain, keepNames bool) error {
	others := drainRows(t.reader(tableDrains))
	if len(others) >= catalog.MaxDrains {
		return catalog.TooManyDrains()
	}
	if _, taken := get[*drainRow](t, tableDrains, joinKey(d.ID)); taken {
		return fault.Newf(fault.Conflict, "a drain with the ID %s exists already; try again", d.ID)
	}
	row := &drainRow{Drain: d, KeepsNames: keepNames}
	if keepNames {
		row.Names = inheritedNames(d, others)
	}
	t.put(tableDrains, joinKey(d.ID), row)
	t.drainChanged(row)
	return nil
}

// EndDrain deletes a drain and returns it, or nil if no drain has the ID.
func (t *Txn) EndDrain(id string) *catalog.Drain {
	row, ok := get[*drainRow](t, tableDrains, joinKey(id))
	if !ok {
		return nil
	}
	t.remove(tableDrains, joinKey(id), row)
	t.drainChanged(row)
	return row.Drain
}

func (t *Txn) drainChanged(d *drainRow) {
	t.raise(keyDrains)
	t.keptNamesChanged(d)
	switch {
	case ofSomeNodes(d.Drain):
		t.rules.drains = append(t.rules.drains, d.Drain)
	case d.Service == "":
		t.allRulesChanged()
	default:
		t.rulesChanged(d.Service)
	}
}

// ServicesUnder yields each service that d can take instances from, spelled as it is registered. If d selects a service, it yields
// only that service. Otherwise it yields the services with an instance or a mesh endpoint that d covers.
func (s *State) ServicesUnder(d *catalog.Drain) iter.Seq[string] {
	return func(yield func(string) bool) {
		r := s.ruleReader()
		names := slices.Values([]string{d.Service})
		if d.Service == "" {
			names = r.covered(d)
		}
		seen := map[string]bool{}
		for name := range names {
			if seen[name] {
				continue
			}
			seen[name] = true
			if row, ok := first[*nameRow](r.read(tableNames), tableNames, primary, nameKey(name)); ok {
				name = row.Name
			}
			if !yield(name) {
				return
			}
		}
	}
}
