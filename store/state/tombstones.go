package state

import (
	"fmt"

	"github.com/hashicorp/go-memdb"
)

// tombstone records the index at which a key was deleted, so that the deletion raises, rather than
// lowers, the index of queries for that key or its prefixes. The leader prunes old tombstones; the
// highest pruned index then stands in for them.
type tombstone struct {
	Key   string
	Index uint64
}

const (
	tableTombstones = "tombstones"
	byAge           = "age"
	keyTombstonesTo = "key-tombstones-to" // highest index among deleted tombstones
)

func tombstoneTable() table {
	return table{
		record: func() any { return new(tombstone) },
		schema: &memdb.TableSchema{Name: tableTombstones, Indexes: indexSchemas(
			newIndex(primary, true, func(t *tombstone) (string, bool) { return t.Key, true }),
			newIndex(byAge, false, func(t *tombstone) (string, bool) { return ageKey(t.Index), true }),
		)},
	}
}

// ageKey encodes index so that older tombstones sort first.
func ageKey(index uint64) string { return fmt.Sprintf("%016x", index) }

func prunedIndex(tx *memdb.Txn) uint64 {
	if r, ok := first[*indexRow](tx, tableIndexes, primary, joinKey(keyTombstonesTo)); ok {
		return max(r.Index, 1)
	}
	return 1
}

func (t KeyWriter) addTombstone(key string) {
	t.removeTombstone(key) // any existing tombstone has an outdated index
	t.Txn.put(tableTombstones, key, &tombstone{Key: key, Index: t.index})
}

// removeTombstone deletes a key's tombstone, if any, when the key is recreated or deleted again.
func (t KeyWriter) removeTombstone(key string) {
	if old, ok := get[*tombstone](t, tableTombstones, key); ok {
		t.remove(tableTombstones, key, old)
	}
}

func (r Keys) Tombstones() (count int) {
	for range withPrefix[*tombstone](r.s.read(nil), tableTombstones, byAge, "") {
		count++
	}
	return count
}

// OldestTombstones returns the index of the nth oldest tombstone, where n is count, or of the newest tombstone if there are fewer.
// Later tombstones may share that index.
func (r Keys) OldestTombstones(count int) (index uint64) {
	for row := range withPrefix[*tombstone](r.s.read(nil), tableTombstones, byAge, "") {
		index = row.Index
		if count <= 1 {
			break
		}
		count--
	}
	return index
}

// PruneTombstones deletes tombstones whose index is at most upTo, oldest first, up to the given
// limit.
func (t KeyWriter) PruneTombstones(upTo uint64, most int) {
	var old []*tombstone
	for row := range withPrefix[*tombstone](t.reader(tableTombstones), tableTombstones, byAge, "") {
		if row.Index > upTo || len(old) == most {
			break
		}
		old = append(old, row)
	}
	if len(old) == 0 {
		return
	}
	for _, row := range old {
		t.remove(tableTombstones, row.Key, row)
	}
	to := old[len(old)-1].Index
	if r, ok := get[*indexRow](t, tableIndexes, joinKey(keyTombstonesTo)); ok {
		to = max(to, r.Index)
	}
	t.putIndex(indexRow{Key: keyTombstonesTo, Index: to})
}
