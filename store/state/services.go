package state

import (
	"iter"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// serviceRow pairs a service instance with the name of its node.
type serviceRow struct {
	Node         string
	Service      *catalog.Service
	HealthySince int64 `cbor:",omitempty"` // start of the instance's warmup, in Unix milliseconds; see catalog.Instance
}

// nameRow groups the instances and tags of one service name. Snapshots store only the name; the
// rest is rebuilt from the instances.
type nameRow struct {
	Name string // spelled as in the first registration
	rows rowList
	tags []string // sorted, without duplicates
}

const (
	tableServices = "services"
	tableNames    = "names"
	byConnect     = "connect"
)

func serviceTable() table {
	return table{
		record: func() any { return new(serviceRow) },
		schema: &memdb.TableSchema{Name: tableServices, Indexes: indexSchemas(
			newIndex(primary, true, func(r *serviceRow) (string, bool) { return r.key(), true }),
			newIndex(byConnect, false, func(r *serviceRow) (string, bool) {
				return nameKey(r.Service.MeshService()), r.Service.MeshService() != ""
			}),
			newIndex(byHostName, false, func(r *serviceRow) (string, bool) { return joinKey(), r.Service.HostNames() != nil }),
		)},
	}
}

func nameTable() table {
	return table{
		record: func() any { return new(nameRow) },
		schema: &memdb.TableSchema{Name: tableNames, Indexes: indexSchemas(
			newIndex(primary, true, func(r *nameRow) (string, bool) { return nameKey(r.Name), true }),
		)},
	}
}

func serviceKey(node, id string) string { return joinKey(catalog.Fold(node), catalog.Fold(id)) }
func nameKey(name string) string        { return joinKey(catalog.Fold(name)) }

func (r *serviceRow) key() string { return serviceKey(r.Node, r.Service.ID) }

// Services returns all service names with the tags of their instances. The result is cached per raft index, because building it for
// each request makes enough garbage to delay DNS answers. Callers share the map and must not modify it.
func (s *State) Services(ws memdb.WatchSet) (uint64, map[string][]string) {
	db := s.db.Load()
	ws.Add(db.replaced)
	tx := db.Txn(false)
	index := indexAt(tx, ws, keyNames, nil)
	if out, ok := db.listed.Get(index); ok {
		return index, out
	}
	out := make(map[string][]string, db.counts.Load().Services)
	for r := range withPrefix[*nameRow](tx, tableNames, primary, "") {
		if out[r.Name] = slices.Clip(r.tags); r.tags == nil {
			out[r.Name] = []string{}
		}
	}
	if len(out) > 0 { // an empty state reports index 1, which the first service may get too
		db.listed.Put(index, out)
	}
	return index, out
}

// EveryService yields the services of all nodes. It is much cheaper than reading their instances.
func (s *State) EveryService() iter.Seq[*catalog.Service] {
	return servicesOf(withPrefix[*serviceRow](s.read(nil), tableServices, primary, ""))
}

// HasService reports whether a service has an instance.
func (s *State) HasService(name string) bool { return s.ruleReader().hasInstance(name) }

// CatalogService returns a service's instances, without checks, sorted by node and ID. If connect is
// true, it returns the service's mesh proxies and native instances instead. Callers share the instances and must not modify them.
func (s *State) CatalogService(ws memdb.WatchSet, name string, connect bool) (uint64, []*catalog.Instance) {
	return s.sharedInstances(ws, name, keyCatalog, connect, bareInstance)
}

// ServiceInstances is like CatalogService but includes each instance's service and node checks.
func (s *State) ServiceInstances(ws memdb.WatchSet, name string, connect bool) (uint64, []*catalog.Instance) {
	return s.sharedInstances(ws, name, keyHealth, connect, instance)
}

// sharedInstances is like instances. It caches the result per raft index, so that the instances are joined and encoded only once.
func (s *State) sharedInstances(ws memdb.WatchSet, name, kind string, connect bool,
	load func(*memdb.Txn, *serviceRow) *catalog.Instance) (uint64, []*catalog.Instance) {
	if connect {
		return s.instances(ws, name, kind, connect, load)
	}
	db := s.db.Load()
	tx, key := db.Txn(false), joinKey(kind+catalog.Fold(name))
	if row, ok := first[*indexRow](tx, tableIndexes, primary, key); ok {
		if instances, ok := db.joined.Get(serviceVersion{key, row.Index}); ok {
			ws.Add(db.replaced)
			firstWatched[*indexRow](tx, ws, tableIndexes, primary, key)
			return row.Index, slices.Clone(instances)
		}
	}
	index, instances := s.instances(ws, name, kind, false, load)
	if len(instances) > 0 && db == s.db.Load() {
		db.joined.Put(serviceVersion{key, index}, slices.Clone(instances))
	}
	return index, instances
}

// QueryInstances is like ServiceInstances, for a read that DNS waits for. It joins a small service anew, because a look into the
// cache waits while the garbage collector ends a cycle. On a busy machine that takes tens of milliseconds.
func (s *State) QueryInstances(ws memdb.WatchSet, name string, connect bool) (uint64, []*catalog.Instance) {
	const small = 64
	if s.Rows().Service(name, connect) <= small {
		return s.instances(ws, name, keyHealth, connect, instance)
	}
	return s.ServiceInstances(ws, name, connect)
}

// serviceVersion identifies the instances of a service at one index.
type serviceVersion struct {
	key   string // of the service's index row
	index uint64
}

func (s *State) instances(ws memdb.WatchSet, name, key string, connect bool,
	load func(*memdb.Txn, *serviceRow) *catalog.Instance) (uint64, []*catalog.Instance) {
	tx := s.read(ws)
	named, _ := first[*nameRow](tx, tableNames, primary, nameKey(name))
	rows := named.all()
	absent := func() { firstWatched[*nameRow](tx, ws, tableNames, primary, nameKey(name)) }
	if connect {
		key, rows = keyConnect, matching[*serviceRow](tx, tableServices, byConnect, nameKey(name))
		absent = func() { firstWatched[*serviceRow](tx, ws, tableServices, byConnect, nameKey(name)) }
	}
	out := []*catalog.Instance{}
	for row := range rows {
		out = append(out, load(tx, row))
	}
	return indexAt(tx, ws, key+catalog.Fold(name), absent), out
}

// bareInstance joins a service and its node.
func bareInstance(tx *memdb.Txn, row *serviceRow) *catalog.Instance {
	n, _ := first[*catalog.Node](tx, tableNodes, primary, nodeKey(row.Node))
	return &catalog.Instance{Node: n, Service: row.Service, HealthySince: row.HealthySince}
}

// instance joins a service, its node and the checks of both.
func instance(tx *memdb.Txn, row *serviceRow) *catalog.Instance {
	i := bareInstance(tx, row)
	i.Checks, i.DestinationInMaintenance = checksOf(tx, row), destinationInMaintenance(tx, row)
	return i
}

// checksOf returns an instance's node checks followed by its service checks.
func checksOf(tx *memdb.Txn, row *serviceRow) []*catalog.Check {
	checks := slices.AppendSeq([]*catalog.Check{}, matching[*catalog.Check](tx, tableChecks, byTarget, serviceKey(row.Node, "")))
	return slices.AppendSeq(checks, matching[*catalog.Check](tx, tableChecks, byTarget, row.key()))
}

// bareInstance joins a service and its node, taking uncommitted writes into account.
func (t *Txn) bareInstance(row *serviceRow) *catalog.Instance {
	n, _ := get[*catalog.Node](t, tableNodes, nodeKey(row.Node))
	return &catalog.Instance{Node: n, Service: row.Service, HealthySince: row.HealthySince}
}

// ensureService writes a service of a node, unless it is unchanged.
func (t *Txn) ensureService(node *catalog.Node, in *catalog.Service) {
	s := *in
	if s.ID == "" {
		s.ID = s.Name
	}
	if s.Tags == nil {
		s.Tags = []string{} // clients expect a list, never null
	}
	if s.Weights == (catalog.Weights{}) {
		s.Weights = catalog.DefaultWeights
	}
	t.tagVirtual(&s)
	s.CreateIndex, s.ModifyIndex = t.index, t.index
	row := &serviceRow{Node: node.Name, Service: &s}
	old, exists := get[*serviceRow](t, tableServices, row.key())
	if exists {
		if old.Service.SameContent(&s) {
			return
		}
		s.CreateIndex = old.Service.CreateIndex
		if nameKey(old.Service.Name) != nameKey(s.Name) {
			t.instanceChanged(old, true)
			t.removed = append(t.removed, changefeed.Change{Op: changefeed.InstanceGone, Instance: t.bareInstance(old)})
		} else if old.Service.MeshService() != s.MeshService() {
			t.instanceChanged(old, true)
		}
	}
	if !exists {
		t.namesReturn(row)
	} else if namesOf(old) != namesOf(row) {
		t.keepNames(old)
		t.namesReturn(row)
	}
	t.beforeRowChange(old, row)
	t.updateNames(old, row)
	t.put(tableServices, row.key(), row)
	t.raise(keyServices)
	t.raise(keyNode + catalog.Fold(node.Name))
	t.instanceChanged(row, true)
	if exists && (old.Service.Name != s.Name || !slices.Equal(old.Service.Tags, s.Tags)) {
		t.relabelChecks(row)
	}
	t.tombstoneIfLast(old, exists) // must come last: raising the old name's index afterwards would undo its tombstone
}

// relabelChecks copies a service's new name and tags to its checks.
func (t *Txn) relabelChecks(row *serviceRow) {
	for _, c := range slices.Collect(matching[*catalog.Check](t.reader(tableChecks), tableChecks, byTarget, row.key())) {
		check := *c
		check.ServiceName, check.ServiceTags = row.Service.Name, row.Service.Tags
		t.putCheck(&check, c)
	}
}

// instanceChanged queues an instance for the feed and raises the indexes of the queries that return
// it. record is true if the service or node itself changed, and false if only checks did.
func (t *Txn) instanceChanged(row *serviceRow, record bool) {
	if !t.s.feedHeld {
		t.instances.add(row.key())
	}
	t.raise(keyHealth + catalog.Fold(row.Service.Name))
	if record {
		t.raise(keyCatalog + catalog.Fold(row.Service.Name))
	}
	if to := row.Service.MeshService(); to != "" {
		t.raise(keyConnect + catalog.Fold(to))
	}
}

// DeleteService removes a service with its checks from a node, if it exists.
func (t *Txn) DeleteService(node, id string) {
	if row, ok := get[*serviceRow](t, tableServices, serviceKey(node, id)); ok {
		t.deleteService(row)
	}
}

func (t *Txn) deleteService(row *serviceRow) {
	for _, c := range slices.Collect(matching[*catalog.Check](t.reader(tableChecks), tableChecks, byTarget, row.key())) {
		t.deleteCheck(c)
	}
	t.instanceChanged(row, true)
	t.removed = append(t.removed, changefeed.Change{Op: changefeed.InstanceGone, Instance: t.bareInstance(row)})
	t.keepNames(row)
	t.remove(tableServices, row.key(), row)
	t.updateNames(row, nil)
	t.raise(keyServices)
	t.raise(keyNode + catalog.Fold(row.Node))
	t.tombstoneIfLast(row, true)
}

// tombstoneIfLast turns a service's index rows into tombstones if its last instance is gone.
func (t *Txn) tombstoneIfLast(old *serviceRow, existed bool) {
	if !existed {
		return
	}
	if _, ok := get[*nameRow](t, tableNames, nameKey(old.Service.Name)); !ok {
		t.releaseVirtual(old.Service.Name)
		t.tombstone(keyHealth + catalog.Fold(old.Service.Name))
		t.tombstone(keyCatalog + catalog.Fold(old.Service.Name))
		if key := keyOwnChecks + catalog.Fold(old.Service.Name); t.hasRow(key) {
			t.tombstone(key)
		}
	}
	to := old.Service.MeshService()
	if to == "" {
		return
	}
	if _, ok := first[*serviceRow](t.reader(tableServices), tableServices, byConnect, nameKey(to)); !ok {
		t.releaseVirtual(to)
		t.tombstone(keyConnect + catalog.Fold(to))
	}
}

// selection identifies a result of ServicesOnNodes.
type selection struct {
	index uint64
	nodes string
}

// ServicesOnNodes is like Services for the instances on the nodes that match. Equal keys must select equal nodes.
func (s *State) ServicesOnNodes(ws memdb.WatchSet, pace Pacer, key string, matches func(*catalog.Node) bool) (uint64, map[string][]string) {
	db := s.db.Load()
	ws.Add(db.replaced)
	r := Inventory{db.Txn(false), ws, pace}
	at := selection{r.instancesIndex(), key}
	if out, ok := db.selected.Get(at); ok {
		return at.index, out
	}
	_, instances := r.InstancesOn(matches)
	out := catalog.TagsByService(instances)
	if len(out) > 0 && !pace.ends(0) {
		db.selected.Put(at, out)
	}
	return at.index, out
}
