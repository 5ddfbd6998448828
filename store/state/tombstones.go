package state

import (
	"cmp"
	"iter"
	"strings"
	"sync"

	"github.com/google/btree"
	"github.com/hashicorp/go-memdb"
)

// tombstone records the index at which a key was deleted, so that the deletion raises, rather than
// lowers, the index of queries for that key or its prefixes. The leader prunes old tombstones; the
// highest pruned index then stands in for them.
type tombstone struct {
	Key   string
	Index uint64
}

// tombstones is the only row of its table, and a snapshot has a record for each tombstone. Nobody watches a tombstone, so copy-on-write
// B-trees can replace memdb's radix trees, which take ten times the time and memory for each row. A committed row never changes.
type tombstones struct {
	byKey, byAge *btree.BTreeG[tombstone]
	cloning      sync.Mutex // forks of the state clone concurrently
}

const (
	tableTombstones = "tombstones"
	tombstonesRow   = "all"
	keyTombstonesTo = "key-tombstones-to" // highest index among deleted tombstones
)

func tombstoneTable() table {
	return table{
		record: func() any { return new(tombstone) },
		schema: &memdb.TableSchema{Name: tableTombstones, Indexes: indexSchemas(
			newIndex(primary, true, func(*tombstones) (string, bool) { return tombstonesRow, true }),
		)},
	}
}

// clone returns a copy that may be changed. s may be nil.
func (s *tombstones) clone() *tombstones {
	const degree = 12
	if s == nil {
		return &tombstones{
			byKey: btree.NewG(degree, func(a, b tombstone) bool { return a.Key < b.Key }),
			byAge: btree.NewG(degree, func(a, b tombstone) bool { return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Key, b.Key)) < 0 }),
		}
	}
	s.cloning.Lock()
	defer s.cloning.Unlock()
	return &tombstones{byKey: s.byKey.Clone(), byAge: s.byAge.Clone()}
}

func (s *tombstones) add(t tombstone) {
	if old, ok := s.byKey.ReplaceOrInsert(t); ok {
		s.byAge.Delete(old)
	}
	s.byAge.ReplaceOrInsert(t)
}

func (s *tombstones) remove(t tombstone) {
	s.byKey.Delete(t)
	s.byAge.Delete(t)
}

// tombstonesIn returns nil if no key was ever deleted. The methods that only read accept that.
func tombstonesIn(tx *memdb.Txn) *tombstones {
	s, _ := first[*tombstones](tx, tableTombstones, primary, tombstonesRow)
	return s
}

func (s *tombstones) of(key string) (tombstone, bool) {
	if s == nil {
		return tombstone{}, false
	}
	return s.byKey.Get(tombstone{Key: key})
}

// under yields the tombstones whose keys start with prefix, in the order of the keys.
func (s *tombstones) under(prefix string) iter.Seq[tombstone] {
	return func(yield func(tombstone) bool) {
		if s != nil {
			s.byKey.AscendGreaterOrEqual(tombstone{Key: prefix}, func(t tombstone) bool { return strings.HasPrefix(t.Key, prefix) && yield(t) })
		}
	}
}

func (s *tombstones) oldestFirst(yield func(tombstone) bool) {
	if s != nil {
		s.byAge.Ascend(yield)
	}
}

func prunedIndex(tx *memdb.Txn) uint64 {
	if r, ok := first[*indexRow](tx, tableIndexes, primary, joinKey(keyTombstonesTo)); ok {
		return max(r.Index, 1)
	}
	return 1
}

func (t KeyWriter) tombstones() *tombstones {
	s, _ := get[*tombstones](t, tableTombstones, tombstonesRow)
	return s
}

// ownTombstones returns the transaction's copy of the tombstones, which it may change.
func (t KeyWriter) ownTombstones() *tombstones {
	if t.written[tableTombstones] == nil {
		t.Txn.put(tableTombstones, tombstonesRow, t.tombstones().clone())
	}
	return t.tombstones()
}

// removeTombstone deletes a key's tombstone, if any, when the key is recreated.
func (t KeyWriter) removeTombstone(key string) {
	if old, ok := t.tombstones().of(key); ok {
		t.ownTombstones().remove(old)
	}
}

func (r Keys) Tombstones() int {
	if s := tombstonesIn(r.s.read(nil)); s != nil {
		return s.byKey.Len()
	}
	return 0
}

// OldestTombstones returns the index of the nth oldest tombstone, where n is count, or of the newest tombstone if there are fewer.
// Later tombstones may share that index.
func (r Keys) OldestTombstones(count int) (index uint64) {
	for row := range tombstonesIn(r.s.read(nil)).oldestFirst {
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
	var old []tombstone
	for row := range t.tombstones().oldestFirst {
		if row.Index > upTo || len(old) == most {
			break
		}
		old = append(old, row)
	}
	if len(old) == 0 {
		return
	}
	own := t.ownTombstones()
	for _, row := range old {
		own.remove(row)
	}
	to := old[len(old)-1].Index
	if r, ok := get[*indexRow](t, tableIndexes, joinKey(keyTombstonesTo)); ok {
		to = max(to, r.Index)
	}
	t.putIndex(indexRow{Key: keyTombstonesTo, Index: to})
}
