package state

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/history"
)

// Txn is a write transaction for one log entry, or for several consecutive entries (see Next). Commit
// applies all of its changes, and Abort discards them.
type Txn struct {
	several  bool // the transaction has more than one log entry
	newEpoch bool // the epoch changed, so the commit sends the feed a batch even without other changes

	s *State
	indexWriter

	counts       counts
	warmupStamps warmupStamps

	names   map[string]*nameRow // previous rows of the service names that this log entry changed
	removed []changefeed.Change // deletions, for the feed
	// Keys of changed records, whose final values are sent to the feed.
	nodes, instances orderedSet
	rules            ruleChanges
	mesh             orderedSet // services whose mesh data have changed
	zones            zoneChanges
	queriesChanged   bool
	nameChanges      []history.NameChange
	catalogChanges   []history.Change
	appended         time.Time // see SetAppended
}

// records is a transaction's view of the tables, with a write buffer in front of memdb.
type records struct {
	tx   *memdb.Txn
	base *memdb.Txn // the state at Begin
	// written holds the records written so far; nil marks a deletion. Lookups by primary key use this map and then base. They avoid
	// tx, because every read through a write transaction makes memdb copy the tree path to a record again.
	written map[string]map[string]any // by table and primary key
	// pending holds the writes not yet flushed to memdb. A record written repeatedly is flushed
	// only once, when its table is searched or at commit.
	pending map[string]map[string]pendingRecord
	// immediate is the set of tables whose writes bypass the buffer, because one record may need a
	// unique key that another has just released.
	immediate map[string]bool

	revisions revisionLog
	// catalogRows holds the former versions of what the current log entry has written to the catalog, if tracksCatalog is set.
	catalogRows   []formerRow
	tracksCatalog bool
}

// pendingRecord is a record that memdb must insert or delete.
type pendingRecord struct {
	rec  any
	gone bool
}

// recs lets the generic get function accept any type that embeds records.
func (t *records) recs() *records { return t }

// orderedSet is a set of keys that preserves insertion order.
type orderedSet struct {
	seen map[string]bool
	list []string
}

func (o *orderedSet) add(key string) {
	if !o.seen[key] {
		if o.seen == nil {
			o.seen = map[string]bool{}
		}
		o.seen[key] = true
		o.list = append(o.list, key)
	}
}

// Begin starts a transaction for the log entry at index, which must be above that of the last
// transaction. The caller must end it with Commit or Abort.
func (s *State) Begin(index uint64) *Txn {
	db := s.db.Load()
	r := records{
		tx: db.Txn(true), base: db.Txn(false), written: map[string]map[string]any{},
		pending: map[string]map[string]pendingRecord{}, immediate: db.immediate, tracksCatalog: s.history != nil && !s.feedHeld,
	}
	return &Txn{
		s: s, counts: *db.counts.Load(), indexWriter: indexWriter{records: r, index: index, raised: map[string]pendingIndex{}},
		names: map[string]*nameRow{},
	}
}

// Next advances the transaction to a later log entry. The resulting state is the same as if each
// entry had its own transaction.
func (t *Txn) Next(index uint64) {
	t.endEntry()
	t.index, t.several = index, true
}

// endEntry finishes the current log entry. Writing the index rows is deferred unless there are new
// tombstones, because pruning depends on the order in which those are written.
func (t *Txn) endEntry() {
	t.revise()
	t.stampHealthy()
	t.endCatalogEntry()
	t.raiseNames()
	t.noteServiceNames()
	clear(t.names)
	if t.hasTombstones {
		t.writeIndexes()
	}
}

func (t *Txn) Abort() { t.tx.Abort() }

// Commit makes the transaction visible. If anything changed, it also wakes blocking queries and
// sends the changes to the feed.
func (t *Txn) Commit() {
	t.endEntry()
	t.writeIndexes()
	t.logChanges()
	changes := t.changes()
	for table := range t.pending {
		t.flush(table)
	}
	t.s.db.Load().counts.Store(&t.counts) // before the index, so that a reader of the new index sees the new counts
	t.commitRevisions()
	t.recordHistory()
	t.commitNames()
	t.s.db.Load().summary.commit(t, changes)
	t.s.index.Store(t.index)
	if len(changes) > 0 || (t.newEpoch && !t.s.feedHeld) {
		t.s.feed(changefeed.Batch{Index: t.index, Changes: changes})
	}
}

// changes returns the changes for the feed: deletions first, then nodes, then instances, so
// that no reader sees an instance without its node.
func (t *Txn) changes() []changefeed.Change {
	if t.s.feedHeld {
		return nil
	}
	changes := t.removed
	for _, key := range t.nodes.list {
		if n, ok := get[*catalog.Node](t, tableNodes, key); ok {
			changes = append(changes, changefeed.Change{Op: changefeed.NodeSet, Node: n})
		}
	}
	for _, key := range t.instances.list {
		if row, ok := get[*serviceRow](t, tableServices, key); ok {
			i := t.bareInstance(row)
			checks := t.reader(tableChecks)
			i.Checks, i.DestinationInMaintenance = checksOf(checks, row), destinationInMaintenance(checks, row)
			changes = append(changes, changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
		}
	}
	if t.queriesChanged {
		changes = append(changes, queriesChange(t.reader(tableQueries)))
	}
	return t.appendZones(t.appendRules(changes))
}

// get returns the record with the given primary key, taking uncommitted writes into account.
func get[T any](of interface{ recs() *records }, table, key string) (rec T, ok bool) {
	t := of.recs()
	raw, known := t.written[table][key]
	if !known {
		return first[T](t.base, table, primary, key)
	}
	rec, ok = raw.(T) // ok is false for a deleted record
	return rec, ok
}

// reader returns a memdb transaction for prefix or secondary-index lookups in table, flushing the
// table's pending writes first.
func (t *records) reader(table string) *memdb.Txn {
	if t.written[table] == nil {
		return t.base
	}
	t.flush(table)
	return t.tx
}

// put stores rec under the given primary key.
func (t *records) put(table, key string, rec any) {
	t.remember(table, key, rec)
	if t.immediate[table] {
		must(t.tx.Insert(table, rec))
		return
	}
	t.deferWrite(table, key, pendingRecord{rec: rec})
}

// remove deletes an existing record.
func (t *records) remove(table, key string, rec any) {
	t.remember(table, key, nil)
	if t.immediate[table] {
		must(t.tx.Delete(table, rec))
		return
	}
	t.deferWrite(table, key, pendingRecord{rec: rec, gone: true})
}

func (t *records) deferWrite(table, key string, l pendingRecord) {
	of := t.pending[table]
	if of == nil {
		of = map[string]pendingRecord{}
		t.pending[table] = of
	}
	of[key] = l
}

// flush applies a table's pending writes to memdb.
func (t *records) flush(table string) {
	of := t.pending[table]
	if len(of) == 0 {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(of)) { // inserting in key order is faster
		l := of[key]
		if !l.gone {
			must(t.tx.Insert(table, l.rec))
		} else if err := t.tx.Delete(table, l.rec); !errors.Is(err, memdb.ErrNotFound) { // it may have existed only in the buffer
			must(err)
		}
	}
	clear(of)
}

func (t *records) remember(table, key string, rec any) {
	t.noteRow(table, key)
	of := t.written[table]
	if of == nil {
		of = map[string]any{}
		t.written[table] = of
	}
	of[key] = rec
}
