package state

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

const (
	tableNodes = "nodes"
	byUUID     = "uuid"
	byAddress  = "address"
)

func nodeTable() table {
	return table{
		record: func() any { return new(catalog.Node) },
		schema: &memdb.TableSchema{Name: tableNodes, Indexes: indexSchemas(
			newIndex(primary, true, func(n *catalog.Node) (string, bool) { return nodeKey(n.Name), true }),
			newIndex(byUUID, true, func(n *catalog.Node) (string, bool) { return uuidKey(n.ID), n.ID != "" }),
			newIndex(byAddress, false, func(n *catalog.Node) (string, bool) {
				a, err := netip.ParseAddr(n.Address)
				return addressKey(a), err == nil // host names are not indexed
			}),
			newIndex(byHostName, false, func(n *catalog.Node) (string, bool) { return joinKey(), n.HostNames() != nil }),
		)},
	}
}

func nodeKey(name string) string { return joinKey(catalog.Fold(name)) }
func uuidKey(id string) string   { return joinKey(strings.ToLower(id)) }

func addressKey(a netip.Addr) string { return joinKey(a.Unmap().String()) }

// Nodes returns all nodes, sorted by name.
func (s *State) Nodes(ws memdb.WatchSet) (uint64, []*catalog.Node) {
	tx := s.read(ws)
	return indexAt(tx, ws, keyNodes, nil), slices.Collect(withPrefix[*catalog.Node](tx, tableNodes, primary, ""))
}

// Node returns a node by its name or its full ID.
func (s *State) Node(name string) (*catalog.Node, bool) { return findNode(s.read(nil), name) }

// Located reports whether the Locality of any node or service sets a zone, and whether any sets a region.
func (s *State) Located() (zone, region bool) {
	tx := s.read(nil)
	note := func(l *catalog.Locality) {
		if l != nil {
			zone, region = zone || l.Zone != "", region || l.Region != ""
		}
	}
	for n := range withPrefix[*catalog.Node](tx, tableNodes, primary, "") {
		note(n.Locality)
	}
	for row := range withPrefix[*serviceRow](tx, tableServices, primary, "") {
		note(row.Service.Locality)
	}
	return zone, region
}

// NodeAt returns the node with the given address, or nil. If several match, it returns the first in
// name order.
func (s *State) NodeAt(ws memdb.WatchSet, a netip.Addr) *catalog.Node {
	n, _ := firstWatched[*catalog.Node](s.read(nil), ws, tableNodes, byAddress, addressKey(a))
	return n
}

func findNode(tx *memdb.Txn, name string) (*catalog.Node, bool) {
	if n, ok := first[*catalog.Node](tx, tableNodes, primary, nodeKey(name)); ok {
		return n, true
	}
	return first[*catalog.Node](tx, tableNodes, byUUID, uuidKey(name))
}

// NodeServices returns a node and its services, sorted by ID. Both are nil if the node does not
// exist.
func (s *State) NodeServices(ws memdb.WatchSet, node string) (uint64, *catalog.Node, []*catalog.Service) {
	tx := s.read(ws)
	n, ok := findNode(tx, node)
	if ok {
		node = n.Name
	}
	index := indexAt(tx, ws, keyNode+catalog.Fold(node), func() { watchNode(tx, ws, node) })
	if !ok {
		return index, nil, nil
	}
	rows := withPrefix[*serviceRow](tx, tableServices, primary, nodeKey(node))
	return index, n, slices.AppendSeq([]*catalog.Service{}, servicesOf(rows))
}

// watchNode watches for the creation of a node, given by name or ID.
func watchNode(tx *memdb.Txn, ws memdb.WatchSet, node string) {
	firstWatched[*catalog.Node](tx, ws, tableNodes, primary, nodeKey(node))
	firstWatched[*catalog.Node](tx, ws, tableNodes, byUUID, uuidKey(node))
}

// CheckNode returns a fault.Conflict unless the condition is nil or holds.
func (s *State) CheckNode(c *catalog.NodeCondition) error {
	if c == nil {
		return nil
	}
	return checkNode(s.read(nil), c)
}

func (t *Txn) checkNode(c *catalog.NodeCondition) error {
	if c == nil {
		return nil
	}
	return checkNode(t.reader(tableNodes), c)
}

func checkNode(tx *memdb.Txn, c *catalog.NodeCondition) error {
	if c.Name == "" {
		if _, taken := first[*catalog.Node](tx, tableNodes, byUUID, uuidKey(c.ID)); taken {
			return fault.Newf(fault.Conflict, "the node ID %s was registered meanwhile: read the catalog again", c.ID)
		}
		return nil
	}
	if n, ok := first[*catalog.Node](tx, tableNodes, primary, nodeKey(c.Name)); !ok || !strings.EqualFold(n.ID, c.ID) {
		return fault.Newf(fault.Conflict, "node %q was renamed, replaced or removed meanwhile: read the catalog again", c.Name)
	}
	return nil
}

// ensureNode writes a node, unless it is unchanged. See catalog.Registration for skipUpdate and move.
func (t *Txn) ensureNode(in *catalog.Node, skipUpdate, move bool) (*catalog.Node, error) {
	old, exists := get[*catalog.Node](t, tableNodes, nodeKey(in.Name))
	if exists && skipUpdate {
		return old, nil
	}
	n := *in
	n.CreateIndex, n.ModifyIndex = t.index, t.index
	switch {
	case n.ID == "" && exists:
		n.ID = old.ID // a registration without an ID keeps the existing one
	case n.ID != "" && !(exists && strings.EqualFold(old.ID, n.ID)):
		if exists && old.ID != "" && t.alive(old) {
			return nil, fault.Newf(fault.Conflict,
				"node name %q is held by the living node %s (%s): choose another node_name, or stop that node",
				old.Name, old.ID, old.Address)
		}
		if same, ok := first[*catalog.Node](t.reader(tableNodes), tableNodes, byUUID, uuidKey(n.ID)); ok &&
			nodeKey(same.Name) != nodeKey(n.Name) {
			// The node was renamed. Nothing moves to a name that a dead node still holds, because the moved serfHealth check
			// would bring that node's services back.
			if move && !exists {
				if skipUpdate { // keep the metadata, by which drains and traffic policies select instances
					n = *same
					n.Name, n.ModifyIndex = in.Name, t.index
				}
				if err := t.copyInstances(same, &n); err != nil {
					return nil, err
				}
			}
			t.deleteNode(same)
			n.CreateIndex = same.CreateIndex
		}
	}
	if exists {
		if old.SameContent(&n) {
			return old, nil
		}
		n.CreateIndex = old.CreateIndex
	}
	n.Datacenter = intern(n.Datacenter)
	if !exists {
		t.counts.Nodes++
	}
	t.put(tableNodes, nodeKey(n.Name), &n)
	t.nodes.add(nodeKey(n.Name))
	t.raise(keyNodes)
	t.raise(keyNode + catalog.Fold(n.Name))
	if exists {
		for row := range withPrefix[*serviceRow](t.reader(tableServices), tableServices, primary, nodeKey(n.Name)) {
			t.instanceChanged(row, true)
		}
	}
	return &n, nil
}

// copyInstances copies the services and checks of one node to another. Call it before deleting the first node, so that no service
// loses its last instance, and with it its virtual address. All checks keep their status, so the instances of a critical node
// stay out of the answers. Warmups go on.
func (t *Txn) copyInstances(from, to *catalog.Node) error {
	rows := slices.Collect(withPrefix[*serviceRow](t.reader(tableServices), tableServices, primary, nodeKey(from.Name)))
	for _, row := range rows {
		t.ensureService(to, row.Service)
	}
	for _, c := range slices.Collect(withPrefix[*catalog.Check](t.reader(tableChecks), tableChecks, primary, nodeKey(from.Name))) {
		if err := t.ensureCheck(to, c, true); err != nil {
			return err
		}
	}
	for _, row := range rows {
		t.inheritStamp(serviceKey(to.Name, row.Service.ID), row)
	}
	return nil
}

// alive reports whether the node's serfHealth check is passing.
func (t *Txn) alive(n *catalog.Node) bool {
	row, ok := get[*catalog.Check](t, tableChecks, checkKey(n.Name, catalog.SerfHealth))
	return ok && row.Status == catalog.Passing
}

// DeleteNode deletes a node with all its services and checks, if it exists.
func (t *Txn) DeleteNode(name string) {
	if n, ok := get[*catalog.Node](t, tableNodes, nodeKey(name)); ok {
		t.deleteNode(n)
	}
}

func (t *Txn) deleteNode(n *catalog.Node) {
	for _, row := range slices.Collect(withPrefix[*serviceRow](t.reader(tableServices), tableServices, primary, nodeKey(n.Name))) {
		t.deleteService(row)
	}
	for _, row := range slices.Collect(withPrefix[*catalog.Check](t.reader(tableChecks), tableChecks, primary, nodeKey(n.Name))) {
		t.deleteCheck(row)
	}
	Coordinates{t}.removeNode(n.Name)
	SessionWriter{t}.destroyOfNode(n.Name)
	t.remove(tableNodes, nodeKey(n.Name), n)
	t.counts.Nodes--
	t.removed = append(t.removed, changefeed.Change{Op: changefeed.NodeGone, Node: n})
	t.raise(keyNodes)
	t.tombstone(keyNode + catalog.Fold(n.Name))
	if key := keyNodeChecks + catalog.Fold(n.Name); t.hasRow(key) {
		t.tombstone(key)
	}
}
