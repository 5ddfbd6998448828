package state

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/capability"
	"consul.internal/model/generic"
)

const tableObjects = "objects"

// objectTable defines the table that stores the objects of all kinds declared in package generic.
func objectTable() table {
	return table{
		record: func() any { return new(generic.Object) },
		schema: &memdb.TableSchema{Name: tableObjects, Indexes: indexSchemas(
			newIndex(primary, true, func(o *generic.Object) (string, bool) { return joinKey(o.Kind, o.Name), true }),
		)},
		rowLevel: func(tx *memdb.Txn) (level capability.Level) {
			for o := range withPrefix[*generic.Object](tx, tableObjects, primary, "") {
				level = max(level, o.Level)
			}
			return level
		},
	}
}

func keyObjects(kind string) string { return tableObjects + "/" + kind }

// Objects returns the index of the last change to a generic kind, and its objects, sorted by name.
func (s *State) Objects(ws memdb.WatchSet, kind string) (uint64, []*generic.Object) {
	tx := s.read(ws)
	return indexAt(tx, ws, keyObjects(kind), nil), slices.Collect(withPrefix[*generic.Object](tx, tableObjects, primary, joinKey(kind)))
}

// Object returns an object of a generic kind, or nil, and the index of the last change to any object of that kind.
func (s *State) Object(ws memdb.WatchSet, kind, name string) (uint64, *generic.Object) {
	tx := s.read(ws)
	o, _ := first[*generic.Object](tx, tableObjects, primary, joinKey(kind, name))
	return indexAt(tx, ws, keyObjects(kind), nil), o
}

// ChangeObject writes an object, or deletes it if its value is empty.
func (t *Txn) ChangeObject(next generic.Object) {
	key := joinKey(next.Kind, next.Name)
	old, exists := get[*generic.Object](t, tableObjects, key)
	if !exists {
		old = &generic.Object{CreateIndex: t.index}
	}
	switch {
	case slices.Equal(next.Value, old.Value):
		return
	case len(next.Value) == 0:
		t.remove(tableObjects, key, old)
	default:
		// The ModifyIndex must grow, whatever index the stored object has.
		next.CreateIndex, next.ModifyIndex = old.CreateIndex, max(t.index, old.ModifyIndex+1)
		t.put(tableObjects, key, &next)
	}
	t.raise(keyObjects(next.Kind))
}
