package rpc

import "consul.internal/model/catalog"

// Operations on network coordinates.
var (
	CoordinateUpdate      = Method[CoordinateUpdateRequest, Empty]{Name: "Coordinate.Update", Idempotent: true}
	CoordinateNodes       = Method[CoordinateNodesRequest, CoordinatesReply]{Name: "Coordinate.Nodes", Idempotent: true}
	CoordinateNode        = Method[CoordinateNodeRequest, CoordinatesReply]{Name: "Coordinate.Node", Idempotent: true}
	CoordinateDatacenters = Method[CoordinateDatacentersRequest, CoordinateDatacentersReply]{Name: "Coordinate.Datacenters",
		Idempotent: true}
)

// CoordinateUpdateRequest reports a node's network coordinate. The leader batches updates and
// writes them within a few seconds. It drops excess updates, since agents report periodically.
type CoordinateUpdateRequest struct {
	Target
	catalog.NodeCoordinate
	// Drifts marks an agent's own estimate, which never stands quite still. The leader writes its small moves rarely.
	Drifts bool `cbor:",omitempty" json:"-"`
}

// CoordinateNodesRequest asks for the coordinates of all nodes.
type CoordinateNodesRequest struct{ ReadOptions }

// CoordinateNodeRequest asks for the coordinates of one node.
type CoordinateNodeRequest struct {
	ReadOptions
	Node string
}

// CoordinatesReply lists coordinates, sorted by node and segment.
type CoordinatesReply struct {
	ReadMeta
	Coordinates []*catalog.NodeCoordinate
}

// CoordinateDatacentersRequest asks for the coordinates of all servers, as the answering server
// knows them.
type CoordinateDatacentersRequest struct{ Target }

// CoordinateDatacentersReply lists servers by datacenter.
type CoordinateDatacentersReply struct{ Datacenters []CoordinateDatacenter }

// CoordinateDatacenter lists the coordinates of a datacenter's servers. Coordinates are
// comparable only within the same area.
type CoordinateDatacenter struct {
	Datacenter  string
	AreaID      string
	Coordinates []*catalog.NodeCoordinate
}

// AreaWAN is the AreaID of the WAN gossip pool.
const AreaWAN = "wan"
