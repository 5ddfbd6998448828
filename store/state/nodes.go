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
	services := []*catalog.Service{}
	for row := range withPrefix[*serviceRow](tx, tableServices, primary, nodeKey(node)) {
		services = append(services, row.Service)
	}
	return index, n, services
}

// watchNode watches for the creation of a node, given by name or ID.
func watchNode(tx *memdb.Txn, ws memdb.WatchSet, node string) {
	firstWatched[*catalog.Node](tx, ws, tableNodes, primary, nodeKey(node))
	firstWatched[*catalog.Node](tx, ws, tableNodes, byUUID, uuidKey(node))
}

// ensureNode writes a node, unless it is unchanged.
func (t *Txn) ensureNode(in *catalog.Node, skipUpdate bool) (*catalog.Node, error) {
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
			// The node was renamed. Delete the old name along with its services and checks.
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
