package state

import (
	"iter"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// HoldFeed pauses the change feed until ReleaseFeed, which sends the whole state at once. Use it when applying thousands of entries
// before there are any readers. Only the goroutine that writes the state may call either method.
func (s *State) HoldFeed() { s.feedHeld = true }

// FeedCatalogEarly makes a restore send the catalog as soon as it is loaded, even though the feed
// is held. The rest of a snapshot, mostly keys, can take a hundred times as long to load. The early
// batch has no index and is superseded by the one from ReleaseFeed.
func (s *State) FeedCatalogEarly() { s.feedEarly = s.feedHeld }

// ReleaseFeed undoes HoldFeed and FeedCatalogEarly, and sends the whole state to the feed.
func (s *State) ReleaseFeed() {
	s.feedHeld, s.feedEarly = false, false
	if s.Index() > 0 {
		s.feedAll()
	}
}

func (s *State) feedAll() {
	if s.history != nil {
		s.history.Reset() // the history has missed changes
	}
	if !s.feedHeld {
		s.ReconcileRemovals()
		s.reconcileChecks()
		s.feed(changefeed.Batch{Index: s.Index(), Reset: true, Changes: allChanges(s.read(nil))})
	}
}

// AllChanges returns the current state as changes for the feed. Any goroutine may call it.
func (s *State) AllChanges() []changefeed.Change { return allChanges(s.read(nil)) }

// allChanges returns the whole state as changes. Nodes, services and checks are each sorted by
// node, then service ID, so a single pass joins them.
func allChanges(tx *memdb.Txn) []changefeed.Change {
	rows := newCursor[*serviceRow](tx, tableServices, primary)
	checks := newCursor[*catalog.Check](tx, tableChecks, byTarget)
	var changes, instances []changefeed.Change
	for n := range withPrefix[*catalog.Node](tx, tableNodes, primary, "") {
		changes = append(changes, changefeed.Change{Op: changefeed.NodeSet, Node: n})
		nodeChecks := slices.Clip(slices.AppendSeq([]*catalog.Check{}, checksAt(checks, n.Name, "")))
		for rows.ok && catalog.EqualFold(rows.rec.Node, n.Name) {
			i := &catalog.Instance{Node: n, Service: rows.rec.Service, HealthySince: rows.rec.HealthySince}
			i.Checks = slices.AppendSeq(nodeChecks, checksAt(checks, n.Name, i.Service.ID))
			i.DestinationInMaintenance = destinationInMaintenance(tx, rows.rec)
			instances = append(instances, changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
			rows.next()
		}
	}
	changes = append(changes, instances...)
	rules := ruleReader{read: func(string) *memdb.Txn { return tx }}
	changes = rules.appendAll(changes)
	for r := range withPrefix[*virtualRow](tx, tableVirtual, primary, "") {
		changes = append(changes, r.changes(rules)...)
	}
	if c := queriesChange(tx); c.Op == changefeed.DocumentSet {
		changes = append(changes, c)
	}
	return appendAllZones(tx, changes)
}

// checksAt advances w to the checks with the given node and service ID and yields them, leaving w
// just past the last one.
func checksAt(w *cursor[*catalog.Check], node, serviceID string) iter.Seq[*catalog.Check] {
	return func(yield func(*catalog.Check) bool) {
		for ; w.ok; w.next() {
			c := catalog.CompareFold(w.rec.Node, node)
			if c == 0 {
				c = catalog.CompareFold(w.rec.ServiceID, serviceID)
			}
			if c > 0 || (c == 0 && !yield(w.rec)) {
				return
			}
		}
	}
}

// cursor is a position in a table.
type cursor[T any] struct {
	it  memdb.ResultIterator
	rec T
	ok  bool // rec is valid
}

func newCursor[T any](tx *memdb.Txn, table, index string) *cursor[T] {
	it, err := tx.Get(table, index+"_prefix", "")
	must(err)
	w := &cursor[T]{it: it}
	w.next()
	return w
}

func (w *cursor[T]) next() {
	raw := w.it.Next()
	if w.ok = raw != nil; w.ok {
		w.rec = raw.(T)
	}
}
