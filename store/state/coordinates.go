package state

import (
	"math"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
)

const tableCoordinates = "coordinates"

// coordinateRow is the network coordinate of a node. It has its own index, so that a blocking
// query for one node does not wake for others.
type coordinateRow struct {
	catalog.NodeCoordinate
	ModifyIndex uint64
}

func coordinateTable() table {
	return table{
		record: func() any { return new(coordinateRow) },
		schema: &memdb.TableSchema{Name: tableCoordinates, Indexes: indexSchemas(
			newIndex(primary, true, func(r *coordinateRow) (string, bool) { return coordinateKey(r.Node, r.Segment), true }),
		)},
	}
}

// coordinateKey returns a coordinate's primary key. It begins with nodeKey to allow lookups by node.
func coordinateKey(node, segment string) string { return nodeKey(node) + joinKey(segment) }

// Coordinates returns the coordinates of all nodes, sorted by node and segment.
func (s *State) Coordinates(ws memdb.WatchSet) (uint64, []*catalog.NodeCoordinate) {
	tx := s.read(ws)
	return indexAt(tx, ws, keyCoordinates, nil), nodeCoordinates(tx, "")
}

// NodeCoordinates returns the coordinates of one node.
func (s *State) NodeCoordinates(ws memdb.WatchSet, node string) (uint64, []*catalog.NodeCoordinate) {
	tx := s.read(ws)
	it, err := tx.Get(tableCoordinates, primary+"_prefix", nodeKey(node))
	must(err)
	ws.Add(it.WatchCh())
	var index uint64
	var out []*catalog.NodeCoordinate
	iterate(it, func(row *coordinateRow) bool {
		index = max(index, row.ModifyIndex)
		out = append(out, &row.NodeCoordinate)
		return true
	})
	if len(out) == 0 {
		// Coordinates are deleted only with their node, so the node's index covers the deletion.
		index = indexAt(tx, nil, keyNode+catalog.Fold(node), nil)
	}
	return index, out
}

func nodeCoordinates(tx *memdb.Txn, prefix string) []*catalog.NodeCoordinate {
	var out []*catalog.NodeCoordinate
	for row := range withPrefix[*coordinateRow](tx, tableCoordinates, primary, prefix) {
		out = append(out, &row.NodeCoordinate)
	}
	return out
}

// Distances returns a function that estimates the round-trip time, in seconds, between the given
// source node and any other: 0 for the source itself, +Inf for a node without coordinates.
// Distances returns nil if the source has no coordinates.
func (s *State) Distances(from string) func(node string) float64 {
	tx := s.read(nil)
	here := nodeCoordinates(tx, nodeKey(from))
	if len(here) == 0 {
		return nil
	}
	return func(node string) float64 {
		if catalog.EqualFold(node, from) {
			return 0
		}
		for _, there := range nodeCoordinates(tx, nodeKey(node)) {
			if i := slices.IndexFunc(here, func(h *catalog.NodeCoordinate) bool { return h.Segment == there.Segment }); i >= 0 {
				return here[i].Coord.Distance(there.Coord)
			}
		}
		return math.Inf(1)
	}
}

// Coordinates changes network coordinates in a transaction.
type Coordinates struct{ *Txn }

// Update writes coordinates. It ignores nodes that are not in the catalog, because an agent may
// report for a while after its node was removed.
func (c Coordinates) Update(updates []catalog.NodeCoordinate) {
	for _, u := range updates {
		n, ok := get[*catalog.Node](c, tableNodes, nodeKey(u.Node))
		if !ok || u.Coord.Validate() != nil || catalog.HasNUL(u.Segment) {
			continue
		}
		u.Node = n.Name
		key := coordinateKey(u.Node, u.Segment)
		if old, ok := get[*coordinateRow](c, tableCoordinates, key); ok && old.Node == u.Node && old.Coord.Same(u.Coord) {
			continue
		}
		c.put(tableCoordinates, key, &coordinateRow{NodeCoordinate: u, ModifyIndex: c.index})
		c.raise(keyCoordinates)
	}
}

func (c Coordinates) removeNode(node string) {
	for _, row := range slices.Collect(withPrefix[*coordinateRow](c.reader(tableCoordinates), tableCoordinates, primary, nodeKey(node))) {
		c.remove(tableCoordinates, coordinateKey(row.Node, row.Segment), row)
		c.raise(keyCoordinates)
	}
}
