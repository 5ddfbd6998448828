package state

import (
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
	if d.Service == "" {
		t.allRulesChanged()
	} else {
		t.rulesChanged(d.Service)
	}
}
