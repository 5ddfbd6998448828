package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/go-memdb"
)

// indexRow records the raft index at which a query result (a table, a service's instances, a node's
// checks) last changed. A blocking query watches this row instead of the records, so watching ten
// thousand instances costs no more than watching one.
//
// When a service or node is deleted, its rows remain as tombstones. This keeps the query's index from
// decreasing, and keeps the deletion of another service from waking the query. Beyond maxTombstones,
// the oldest are pruned. The keyFloor row records the highest pruned index, which stands in for any
// missing row.
type indexRow struct {
	Key   string
	Index uint64
	Gone  bool
}

// Keys of index rows. A key that ends in a slash is followed by a folded name.
const (
	keyNodes       = "nodes"         // any node record
	keyServices    = "services"      // any service record
	keyChecks      = "checks"        // any check
	keyNames       = "service-names" // the set of service names and their tags
	keyHealth      = "health/"       // a service's instances with their checks
	keyCatalog     = "catalog/"      // a service's instances without checks
	keyOwnChecks   = "own-checks/"   // the checks of a service's instances, without those of their nodes
	keyConnect     = "connect/"      // a service's proxies and native instances in the mesh
	keyNode        = "node/"         // a node and its services
	keyNodeChecks  = "node-checks/"  // a node's checks
	keyState       = "state/"        // all checks with a given status
	keyCoordinates = "coordinates"   // any node's coordinates
	keyFloor       = "tombstones-to" // highest index among deleted tombstones
	keyTombstones  = "tombstones"    // special row whose Index field counts the tombstones
	maxTombstones  = 4096            // about 400 KB; a deleted service or node has two or three
	tombstoneIndex = "gone"
	tableIndexes   = "indexes"
)

func indexTable() table {
	return table{
		record: func() any { return new(indexRow) },
		schema: &memdb.TableSchema{Name: tableIndexes, Indexes: indexSchemas(
			newIndex(primary, true, func(r *indexRow) (string, bool) { return joinKey(r.Key), true }),
			newIndex(tombstoneIndex, false, func(r *indexRow) (string, bool) {
				if !r.Gone {
					return "", false
				}
				return fmt.Sprintf("%016x", r.Index), true // oldest first
			}),
		)},
	}
}

// indexAt returns the index recorded under key and adds its row to ws. If the row does not exist, indexAt calls the optional
// callback absent. The callback must watch something that changes when the row is created.
func indexAt(tx *memdb.Txn, ws memdb.WatchSet, key string, absent func()) uint64 {
	r, ok := first[*indexRow](tx, tableIndexes, primary, joinKey(key))
	switch {
	case ok:
		firstWatched[*indexRow](tx, ws, tableIndexes, primary, joinKey(key))
		return max(r.Index, 1)
	case absent != nil:
		absent()
	default:
		firstWatched[*indexRow](tx, ws, tableIndexes, primary, joinKey(key))
	}
	if r, ok = first[*indexRow](tx, tableIndexes, primary, joinKey(keyFloor)); ok {
		return max(r.Index, 1)
	}
	return 1
}

// indexWriter buffers a transaction's updates to index rows.
type indexWriter struct {
	records
	index         uint64                  // raft index of the entry being applied
	raised        map[string]pendingIndex // index rows to write, by key
	hasTombstones bool                    // whether raised contains a tombstone
}

// pendingIndex is the next value of an index row.
type pendingIndex struct {
	index uint64
	gone  bool // the row becomes a tombstone
}

// raise sets a row's index to that of the current log entry.
func (t *indexWriter) raise(key string) { t.raised[key] = pendingIndex{index: t.index} }

// tombstone is like raise but also marks the row as belonging to a deleted object.
func (t *indexWriter) tombstone(key string) {
	t.raised[key] = pendingIndex{index: t.index, gone: true}
	t.hasTombstones = true
}

// hasRow reports whether a row exists or will be written by this transaction.
func (t *indexWriter) hasRow(key string) bool {
	if _, ok := t.raised[key]; ok {
		return true
	}
	_, ok := get[*indexRow](t, tableIndexes, joinKey(key))
	return ok
}

func (t *indexWriter) writeIndexes() {
	buried := int64(0)
	for _, key := range slices.Sorted(maps.Keys(t.raised)) { // inserting in key order is faster
		to := t.raised[key]
		old, ok := get[*indexRow](t, tableIndexes, joinKey(key))
		if ok && old.Gone {
			buried--
		}
		if to.gone {
			buried++
		}
		t.putIndex(indexRow{Key: key, Index: to.index, Gone: to.gone})
	}
	clear(t.raised)
	t.hasTombstones = false
	if buried != 0 {
		t.pruneTombstones(buried)
	}
}

func (t *indexWriter) putIndex(r indexRow) { t.put(tableIndexes, joinKey(r.Key), &r) }

func (t *indexWriter) pruneTombstones(added int64) {
	var count, floor uint64
	if r, ok := get[*indexRow](t, tableIndexes, joinKey(keyTombstones)); ok {
		count = r.Index
	}
	count = uint64(int64(count) + added)
	var drop []*indexRow
	for r := range withPrefix[*indexRow](t.reader(tableIndexes), tableIndexes, tombstoneIndex, "") {
		if count-uint64(len(drop)) <= maxTombstones {
			break
		}
		drop = append(drop, r)
		floor = r.Index
	}
	for _, r := range drop {
		t.remove(tableIndexes, joinKey(r.Key), r)
	}
	t.putIndex(indexRow{Key: keyTombstones, Index: count - uint64(len(drop))})
	if floor > 0 {
		if r, ok := get[*indexRow](t, tableIndexes, joinKey(keyFloor)); ok {
			floor = max(floor, r.Index)
		}
		t.putIndex(indexRow{Key: keyFloor, Index: floor})
	}
}
