package state

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	prepared "consul.internal/model/query"
)

// Snapshot is an immutable, point-in-time view of the state.
type Snapshot struct {
	tx      *memdb.Txn
	index   uint64
	journal *history.Journal
}

// Snapshot takes a snapshot, which is cheap. Only the goroutine that writes the state may call it, so that the index matches the
// tables.
func (s *State) Snapshot() *Snapshot {
	return &Snapshot{tx: s.read(nil), index: s.Index(), journal: s.Journal()}
}

// Index returns the index of the last transaction in the snapshot.
func (s *Snapshot) Index() uint64 { return s.index }

func (s *Snapshot) Cluster() Cluster { return cluster(s.tx) }

// Records iterates over all records with the names of their tables, in the order of Tables.
func (s *Snapshot) Records() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for _, name := range Tables() {
			for rec := range withPrefix[any](s.tx, name, primary, "") {
				if !yieldRecords(name, rec, yield) {
					return
				}
			}
		}
	}
}

// yieldRecords yields the snapshot records for a row: the row itself, each tombstone, or the parts of a patch that builds a DNS zone.
func yieldRecords(table string, row any, yield func(string, any) bool) bool {
	switch row := row.(type) {
	case *dnszone.Zone:
		return !slices.ContainsFunc(row.PatchFrom(nil).Parts(), func(p *dnszone.Patch) bool { return !yield(table, p) })
	case *tombstones:
		for t := range row.under("") {
			if !yield(table, &t) {
				return false
			}
		}
		return true
	}
	return yield(table, row)
}

// Restore builds a new state from the records of a snapshot. The current state stays in use
// until Commit.
type Restore struct {
	s             *State
	db            *database
	tx            *memdb.Txn
	records       map[string]func() any
	names         map[string]*nameRow         // by nameKey; until join runs, each instance is in its own chunk
	zones         map[string][]*dnszone.Patch // the parts of each zone, until join runs
	tombstones    *tombstones                 // nil before the first
	catalogJoined bool                        // join was called
}

// inCatalog reports whether Restore.join needs the records of a table.
func inCatalog(table string) bool {
	switch table {
	case tableNodes, tableServices, tableNames, tableChecks, tableZones:
		return true
	}
	return false
}

// afterCatalog reports whether a snapshot stores table after all the tables that DNS answers need.
func afterCatalog(table string) bool {
	return table == tableSessions || table == tableKeys || table == tableTombstones || table == tableDelays
}

// Restore starts building a replacement state. Call Add for each record, and then Commit.
func (s *State) Restore() *Restore {
	r := &Restore{
		s: s, db: newDatabase(), records: map[string]func() any{}, names: map[string]*nameRow{},
		zones: map[string][]*dnszone.Patch{},
	}
	for _, t := range tables() {
		r.records[t.schema.Name] = t.record
	}
	r.tx = r.db.Txn(true)
	return r
}

// Record returns a pointer to an empty record of a table. It may be called concurrently.
func (r *Restore) Record(table string) (any, error) {
	record, ok := r.records[table]
	if !ok {
		return nil, fmt.Errorf("unknown table %q: the snapshot was written by a newer version; upgrade this server", table)
	}
	return record(), nil
}

// Add inserts a record that the caller obtained from Record and filled in.
func (r *Restore) Add(table string, record any) error {
	if r.catalogJoined && inCatalog(table) {
		return fmt.Errorf("the snapshot has records of table %s in more than one place: it is damaged, use another one", table)
	}
	if !r.catalogJoined && afterCatalog(table) {
		if err := r.join(); err != nil {
			return err
		}
		if r.s.feedEarly {
			r.s.feed(changefeed.Batch{Reset: true, Changes: allChanges(r.tx)})
		}
	}
	switch rec := record.(type) {
	case *catalog.Node:
		rec.Datacenter = intern(rec.Datacenter)
	case *serviceRow:
		if rec.Service == nil {
			return fmt.Errorf("the snapshot has an empty record of table %s: it is damaged, use another one", table)
		}
		n := r.name(rec.Service.Name)
		n.rows = append(n.rows, []*serviceRow{rec})
	case *nameRow:
		r.name(rec.Name).Name = rec.Name
		return nil // Restore.join inserts the row once all instances are known
	case *dnszone.Patch:
		r.zones[rec.Head.Name] = append(r.zones[rec.Head.Name], rec)
		return nil
	case *tombstone:
		if r.tombstones == nil {
			r.tombstones = r.tombstones.clone()
			must(r.tx.Insert(table, r.tombstones))
		}
		r.tombstones.add(*rec)
		return nil
	case *zonePart:
		if !rec.Patch.Valid() {
			return fmt.Errorf("the snapshot has an invalid record of table %s: it is damaged, use another one", table)
		}
	case *catalog.Check:
		share(rec)
	case *coordinateRow:
		if err := rec.Coord.Validate(); err != nil {
			return fmt.Errorf("the snapshot has an invalid record of table %s: %w", table, err)
		}
	}
	if err := r.tx.Insert(table, record); err != nil {
		return fmt.Errorf("the snapshot has an invalid record of table %s: %w", table, err)
	}
	return nil
}

// name returns the row of a service name, and creates it if necessary.
func (r *Restore) name(name string) *nameRow {
	row := r.names[nameKey(name)]
	if row == nil {
		row = &nameRow{Name: name}
		r.names[nameKey(name)] = row
	}
	return row
}

// join builds the service name rows and deduplicates values among the catalog records. It runs once
// all of those records have been added; they are not modified afterwards.
func (r *Restore) join() error {
	for row := range withPrefix[*serviceRow](r.tx, tableServices, primary, "") {
		n, ok := first[*catalog.Node](r.tx, tableNodes, primary, nodeKey(row.Node))
		if !ok {
			return fmt.Errorf("service %q is on node %q, which is missing in the snapshot: it is damaged, use another one",
				row.Service.ID, row.Node)
		}
		if row.Node == n.Name {
			row.Node = n.Name // share the string
		}
	}
	for _, key := range slices.Sorted(maps.Keys(r.names)) {
		if row := r.names[key].build(); row != nil {
			must(r.tx.Insert(tableNames, row))
		}
	}
	r.shareChecks()
	r.catalogJoined = true
	return r.joinZones()
}

// Commit replaces the current state, wakes everything that watches it, and sends the whole new
// state to the feed.
func (r *Restore) Commit(index uint64) error {
	if !r.catalogJoined {
		if err := r.join(); err != nil {
			return err
		}
	}
	r.db.counts.Store(r.count())
	r.tx.Commit()
	r.db.restored = max(r.s.Restored(), cluster(r.db.Txn(false)).RestoredAt)
	if was := r.s.Cluster(); was.ID != "" && was.Epoch != cluster(r.db.Txn(false)).Epoch {
		r.db.restored = max(r.s.Index(), index) + 1
	}
	old := r.s.db.Swap(r.db)
	r.s.index.Store(index)
	close(old.replaced)
	r.s.feedAll()
	return nil
}

func (r *Restore) count() *counts {
	c := new(counts)
	for range withPrefix[*prepared.Query](r.tx, tableQueries, primary, "") {
		c.queries++
	}
	for range withPrefix[*configentry.Entry](r.tx, tableConfig, primary, "") {
		c.configEntries++
	}
	for range withPrefix[*catalog.Node](r.tx, tableNodes, primary, "") {
		c.Nodes++
	}
	for name := range withPrefix[*nameRow](r.tx, tableNames, primary, "") {
		c.Services++
		for row := range name.all() {
			c.Add(row.Service, 1)
		}
	}
	return c
}

// build returns the finished row, with instances and tags sorted, or nil if r has no instances.
func (r *nameRow) build() *nameRow {
	rows := slices.SortedFunc(r.all(), (*serviceRow).compare)
	if len(rows) == 0 {
		return nil
	}
	g := &nameRow{Name: r.Name}
	for part := range slices.Chunk(rows, maxChunk) {
		g.rows = append(g.rows, slices.Clone(part))
	}
	for _, row := range rows {
		row.share(rows[0])
		if row == rows[0] || !slices.Equal(row.Service.Tags, rows[0].Service.Tags) {
			g.updateTags(nil, row)
		}
	}
	return g
}

// shareChecks makes the checks use the strings of their nodes and services.
func (r *Restore) shareChecks() {
	for c := range withPrefix[*catalog.Check](r.tx, tableChecks, primary, "") {
		if n, ok := first[*catalog.Node](r.tx, tableNodes, primary, nodeKey(c.Node)); ok && n.Name == c.Node {
			c.Node = n.Name
		}
		row, ok := first[*serviceRow](r.tx, tableServices, primary, serviceKey(c.Node, c.ServiceID))
		if !ok {
			continue
		}
		if s := row.Service; s.ID == c.ServiceID && s.Name == c.ServiceName && slices.Equal(s.Tags, c.ServiceTags) {
			c.ServiceID, c.ServiceName, c.ServiceTags = s.ID, s.Name, s.Tags
		}
	}
}
