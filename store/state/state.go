package state

import (
	"sync/atomic"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/memo"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/history"
)

// State is the set of all replicated tables. Any number of goroutines may read it, but only one
// at a time may write (Begin, Restore).
type State struct {
	db       atomic.Pointer[database]
	index    atomic.Uint64
	feed     func(changefeed.Batch)
	feedHeld bool // set by HoldFeed; used by the writer only
	// feedEarly is set by FeedCatalogEarly; used by the writer only.
	feedEarly bool
	history   *history.Log // optional
}

// database holds the tables and the data cached from them. A restore replaces the whole database.
type database struct {
	*memdb.MemDB
	replaced  chan struct{}   // closed when a restore replaces the database, so that every query runs again
	immediate map[string]bool // tables with a unique secondary index; see records.immediate
	restored  uint64          // lowest index that a read may report; see State.Restored
	counts    atomic.Pointer[counts]
	journal   atomic.Pointer[history.Journal]
	summary   summaryCache
	changes   changeLogs
	warmup    atomic.Pointer[warmupUse]                       // cached result of UsesWarmup
	joined    memo.Table[serviceVersion, []*catalog.Instance] // cached results of ServiceInstances
	selected  memo.Table[selection, map[string][]string]      // cached results of ServicesOnNodes
	listed    memo.Table[uint64, map[string][]string]         // cached results of Services, by index
}

// New returns an empty state. It calls feed, which may be nil, after each commit that changed
// nodes, services, checks or rules, in commit order and in the writer's goroutine. feed
// must return quickly.
func New(feed func(changefeed.Batch)) *State {
	if feed == nil {
		feed = func(changefeed.Batch) {}
	}
	s := &State{feed: feed}
	s.db.Store(newDatabase())
	return s
}

func newDatabase() *database {
	tables := schema()
	db, err := memdb.NewMemDB(tables)
	must(err)
	d := &database{MemDB: db, replaced: make(chan struct{}), immediate: map[string]bool{}}
	d.counts.Store(new(counts))
	d.journal.Store(new(history.Journal))
	for name, table := range tables.Tables {
		for _, index := range table.Indexes {
			d.immediate[name] = d.immediate[name] || (index.Unique && index.Name != primary)
		}
	}
	return d
}

// Index returns the index of the last committed transaction, or 0.
func (s *State) Index() uint64 { return s.index.Load() }

// Restored returns the lowest index that a read may report. It is 0 unless a user has restored a
// snapshot, and increases with each restore. Restored records keep their
// old indexes, so without this floor a blocking query would miss the restore.
func (s *State) Restored() uint64 { return s.db.Load().restored }

// counts holds the record counts, which each write keeps up to date.
type counts struct {
	catalog.Counts
	queries, configEntries int
}

// Counts returns the number of objects in the catalog. The counts are maintained incrementally, so
// the call is cheap.
func (s *State) Counts(ws memdb.WatchSet) (index uint64, c catalog.Counts) {
	db := s.db.Load()
	ws.Add(db.replaced)
	tx := db.Txn(false)
	index = max(indexAt(tx, ws, keyNodes, nil), indexAt(tx, ws, keyServices, nil))
	return index, db.counts.Load().Counts // loaded last, so the counts are at least as new as index
}

// read begins a read transaction. ws may be nil.
func (s *State) read(ws memdb.WatchSet) *memdb.Txn {
	db := s.db.Load()
	ws.Add(db.replaced)
	return db.Txn(false)
}
