package state

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

const (
	tableDrains = "drains"
	keyDrains   = "drains" // any drain
)

func drainTable() table {
	return table{
		record: func() any { return new(catalog.Drain) },
		schema: &memdb.TableSchema{Name: tableDrains, Indexes: indexSchemas(
			newIndex(primary, true, func(d *catalog.Drain) (string, bool) { return joinKey(d.ID), true }),
		)},
	}
}

// Drains returns the drains of this datacenter, sorted by ID. Some may have ended, because the state has no clock.
func (s *State) Drains(ws memdb.WatchSet) (uint64, []*catalog.Drain) {
	tx := s.read(ws)
	return indexAt(tx, ws, keyDrains, nil), allDrains(tx)
}

func allDrains(tx *memdb.Txn) []*catalog.Drain {
	return slices.Collect(withPrefix[*catalog.Drain](tx, tableDrains, primary, ""))
}

// HasDrains reports whether the snapshot contains a drain, which release 0.2.0 cannot read.
func (s *Snapshot) HasDrains() bool { return len(allDrains(s.tx)) > 0 }

// StartDrain stores a validated drain with a new ID.
func (t *Txn) StartDrain(d *catalog.Drain) error {
	if len(allDrains(t.reader(tableDrains))) >= catalog.MaxDrains {
		return catalog.TooManyDrains()
	}
	if _, taken := get[*catalog.Drain](t, tableDrains, joinKey(d.ID)); taken {
		return fault.Newf(fault.Conflict, "a drain with the ID %s exists already; try again", d.ID)
	}
	t.put(tableDrains, joinKey(d.ID), d)
	t.drainChanged(d)
	return nil
}

// EndDrain deletes a drain and returns it, or nil if no drain has the ID.
func (t *Txn) EndDrain(id string) *catalog.Drain {
	d, ok := get[*catalog.Drain](t, tableDrains, joinKey(id))
	if ok {
		t.remove(tableDrains, joinKey(id), d)
		t.drainChanged(d)
	}
	return d
}

func (t *Txn) drainChanged(d *catalog.Drain) {
	t.raise(keyDrains)
	if d.Service == "" {
		t.allRulesChanged()
	} else {
		t.rulesChanged(d.Service)
	}
}
