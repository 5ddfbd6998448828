package rpc

import (
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/roster"
)

// Operations on the catalog.
var (
	// Registrations are not idempotent: another client may have written in between, and a
	// repeated old write must not overwrite the newer one.
	CatalogRegister    = Method[RegisterRequest, Empty]{Name: "Catalog.Register"}
	CatalogDeregister  = Method[DeregisterRequest, Empty]{Name: "Catalog.Deregister"}
	CatalogDatacenters = Method[DatacentersRequest, DatacentersReply]{Name: "Catalog.Datacenters", Idempotent: true}
	CatalogNodes       = Method[NodesRequest, NodesReply]{Name: "Catalog.Nodes", Idempotent: true}
	CatalogServices    = Method[ServicesRequest, ServicesReply]{Name: "Catalog.Services", Idempotent: true}
	CatalogService     = Method[ServiceRequest, InstancesReply]{Name: "Catalog.Service", Idempotent: true}
	CatalogNode        = Method[NodeRequest, NodeReply]{Name: "Catalog.Node", Idempotent: true}
	CatalogOverview    = Method[OverviewRequest, OverviewReply]{Name: "Catalog.Overview", Idempotent: true}
	CatalogInventory   = Method[NodeRequest, InventoryReply]{Name: "Catalog.Inventory", Idempotent: true}
)

// RegisterRequest atomically creates or updates a node and, optionally, a service and checks on
// that node.
type RegisterRequest struct {
	Target
	catalog.Registration
}

// DeregisterRequest removes a service and its checks if ServiceID is set, a single check if only
// CheckID is set, and otherwise the whole node.
type DeregisterRequest struct {
	Target
	catalog.Deregistration
}

// DatacentersRequest asks for the names of all known datacenters, nearest first.
type DatacentersRequest struct{ ReadOptions }

type DatacentersReply struct {
	ReadMeta `cbor:"-" json:"-"` // only the calling agent's cache sets it

	Datacenters []string
	// Joining reports that Datacenters may be incomplete.
	Joining bool `cbor:",omitempty"`
	// Missing lists the enrolled sites that Datacenters lacks. OnlyMissing reports that they are the only reason for Joining.
	Missing     []string `cbor:",omitempty"`
	OnlyMissing bool     `cbor:",omitempty"`
	// Primary is the primary datacenter. It is set only after a promotion, and overrides a client agent's configured
	// primary_datacenter.
	Primary string `cbor:",omitempty"`
	// Trusted lists the server's own datacenter, and those that it knows to be no branches.
	Trusted []string `cbor:",omitempty"`
}

// NewDatacentersReply returns the reply that carries a server's list.
func NewDatacentersReply(l roster.List) *DatacentersReply {
	missing := len(l.Missing) > 0
	return &DatacentersReply{Datacenters: l.Known, Missing: l.Missing, Joining: l.Partial || missing, OnlyMissing: missing && !l.Partial}
}

// List undoes NewDatacentersReply.
func (r *DatacentersReply) List() roster.List {
	return roster.List{Known: r.Datacenters, Missing: r.Missing, Partial: r.Joining && !r.OnlyMissing}
}

// OverviewRequest asks for the number of nodes, services and checks by status.
type OverviewRequest struct{ ReadOptions }

// OverviewReply reports the number of nodes, services and checks by status.
type OverviewReply struct {
	ReadMeta
	catalog.Overview
}

// NodesRequest asks for all nodes.
type NodesRequest struct {
	ReadOptions
	Brief bool `cbor:",omitempty" json:",omitempty"` // the server may leave out all but the names and localities
}

// NodesReply lists nodes, sorted by name.
type NodesReply struct {
	ReadMeta
	Nodes []*catalog.Node
}

// ServicesRequest asks for the names of all services.
type ServicesRequest struct {
	ReadOptions
	Brief bool `cbor:",omitempty" json:",omitempty"` // the server may leave out the tags
	// Known is the Version of a reply that the caller has. If the result has it too, the server leaves out the services.
	Known string `cbor:",omitempty" json:"-"`
}

// ServicesReply maps each service name to the union of its instances' tags.
type ServicesReply struct {
	ReadMeta
	Services map[string][]string
	// Version is set for a cached read. Replies to the same request with equal versions have equal services.
	Version string `cbor:",omitempty" json:"-"`
	AsKnown bool   `cbor:",omitempty" json:"-"` // Services is left out
}

// ServiceRequest asks for the instances of one service.
type ServiceRequest struct {
	ReadOptions
	Service string
	Tags    []string // only instances that have all of these tags
	// Passing restricts a health request to instances whose checks are all passing.
	Passing bool
	// Connect asks for the mesh-capable instances of the service instead.
	Connect bool
	// Ingress asks for the ingress gateways bound to the service instead.
	Ingress bool
	// Central merges config entries into registered proxies and gateways.
	Central bool
}

// InstancesReply lists instances, sorted by distance if requested and otherwise by node name and
// service ID. Catalog reads leave Checks empty.
type InstancesReply struct {
	ReadMeta
	Instances []*catalog.Instance
	// Applied is set for a cached read. The reply has all changes up to this raft index.
	Applied uint64 `cbor:",omitempty" json:"-"`
}

// NodeRequest asks for one node and its services.
type NodeRequest struct {
	ReadOptions
	Node string
	// Central merges config entries into registered proxies and gateways.
	Central bool
	// Entries makes CatalogNode and HealthNode return a part of the node's services or checks.
	Entries Page `cbor:",omitzero"`
	// Page makes CatalogInventory return a part of the nodes or services. Release 0.8.0 always returns all nodes.
	Page *InventoryPage `cbor:",omitempty"`
}

// InventoryPage selects a part of the inventory that is small enough for any agent.
type InventoryPage struct {
	After    string // InventoryReply.Next of the previous page
	Services bool   // return the tallies of services instead of nodes
}

// NodeReply carries a node and its services, sorted by ID. Node is nil if the node does not exist.
type NodeReply struct {
	ReadMeta
	Node     *catalog.Node
	Services []*catalog.Service
	Next     string `cbor:",omitempty"` // Page.From of the next page, if there is one
}

// InventoryReply lists all nodes, or only the requested node, with their services and checks.
type InventoryReply struct {
	ReadMeta
	Nodes    []*catalog.Inventory
	Services []*summary.Tally `cbor:",omitempty"`
	Next     string           `cbor:",omitempty"` // "" for the last page
}
