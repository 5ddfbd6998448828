package state

import (
	"slices"
	"sync"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/changefeed"
)

// maxOutdated limits how many changed service and node names the summary cache tracks. Beyond the limit, commits stop tracking
// names, and the next read rebuilds the summary from scratch.
const maxOutdated = 2048

// summaryCache keeps the last catalog summary, so that a read recomputes only what has changed. Nothing is computed until the web
// UI asks for a summary. Servers filter and paginate the lists, so that an agent receives only one page.
type summaryCache struct {
	counting sync.Mutex // serializes readers, so that they do not repeat each other's work
	last     summary.Catalog

	mu              sync.Mutex      // held during a commit, so that the maps below match the tables
	services, nodes map[string]bool // names changed since the last summary; nil forces a full rebuild
}

// commit commits t and records which services and nodes it changed.
func (c *summaryCache) commit(t *Txn, changes []changefeed.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.tx.Commit()
	if c.services == nil {
		return
	}
	for _, change := range changes {
		if change.Instance != nil {
			c.services[change.Instance.Service.Name] = true
		} else if change.Node != nil {
			c.nodes[change.Node.Name] = true
		}
	}
	for key, rec := range t.written[tableChecks] {
		check, ok := rec.(*catalog.Check)
		if !ok {
			check, ok = first[*catalog.Check](t.base, tableChecks, primary, key)
		}
		if ok {
			c.nodes[check.Node] = true
		}
	}
	if t.s.feedHeld || len(c.services)+len(c.nodes) > maxOutdated {
		c.services, c.nodes = nil, nil
	}
}

// Summary returns all services and nodes with their health. Use OverviewIndex to watch for changes.
func (s *State) Summary() summary.Catalog {
	db := s.db.Load()
	c := &db.summary
	c.counting.Lock()
	defer c.counting.Unlock()
	c.mu.Lock()
	tx, services, nodes := db.Txn(false), c.services, c.nodes
	c.services, c.nodes = map[string]bool{}, map[string]bool{}
	c.mu.Unlock()
	if services == nil {
		_, all := Inventory{tx: tx}.Nodes("")
		c.last = summary.Of(all)
	}
	c.last.Services = recount(tx, c.last.Services, services, serviceSummary)
	c.last.Nodes = recount(tx, c.last.Nodes, nodes, nodeSummary)
	return c.last
}

// recount returns a list with the items of the given names recomputed. It does not change list.
func recount(tx *memdb.Txn, list []*summary.Item, names map[string]bool, count func(*memdb.Txn, string) *summary.Item) []*summary.Item {
	if len(names) > 0 {
		list = slices.Clone(list)
	}
	for name := range names {
		at, found := slices.BinarySearchFunc(list, name,
			func(it *summary.Item, name string) int { return catalog.CompareFold(it.Name, name) })
		switch it := count(tx, name); {
		case it != nil && found:
			list[at] = it
		case it != nil:
			list = slices.Insert(list, at, it)
		case found:
			list = slices.Delete(list, at, at+1)
		}
	}
	return list
}

func serviceSummary(tx *memdb.Txn, name string) *summary.Item {
	rows, ok := first[*nameRow](tx, tableNames, primary, nameKey(name))
	if !ok {
		return nil
	}
	var instances []*catalog.Instance
	for row := range rows.all() {
		i := bareInstance(tx, row)
		i.Checks, i.DestinationInMaintenance = checksOf(tx, row), destinationInMaintenance(tx, row)
		instances = append(instances, i)
	}
	return summary.Service(instances[0].Service.Name, instances)
}

func nodeSummary(tx *memdb.Txn, name string) *summary.Item {
	n, ok := first[*catalog.Node](tx, tableNodes, primary, nodeKey(name))
	if !ok {
		return nil
	}
	return summary.Node(n, slices.Collect(withPrefix[*catalog.Check](tx, tableChecks, primary, nodeKey(name))))
}
