package changefeed

import (
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// Op is the kind of a Change.
type Op uint8

// Kinds of changes.
const (
	// NodeSet means that a node was added or changed.
	NodeSet Op = iota + 1
	// NodeGone means that a node was deleted. Only Node.Name is set.
	NodeGone
	// InstanceSet means that an instance was added, or that its node, service or checks changed.
	InstanceSet
	// InstanceGone means that an instance was deleted. Only Node.Name, Service.ID and
	// Service.Name are set.
	InstanceGone
	// ResolverSet means that a service's resolver was added or changed.
	ResolverSet
	// ResolverGone means that a service's resolver was deleted. Only Resolver.Service is set.
	ResolverGone
	// MeshSet means that a service has joined the mesh, or that the way to reach it has changed.
	MeshSet
	// MeshGone means that a service has left the mesh. Only Mesh.Service is set.
	MeshGone
	// DocumentSet means that a Document was added or changed.
	DocumentSet
	// DocumentGone means that a Document was deleted. Only the field that identifies the document is set.
	DocumentGone
	// ZonePatch carries one part of a change to a DNS zone. On the wire and on disk, zones use ZonePatch instead of DocumentSet.
	ZonePatch
)

// Sets reports whether o adds or changes something, rather than deletes it.
func (o Op) Sets() bool {
	return o == NodeSet || o == InstanceSet || o == ResolverSet || o == MeshSet || o == DocumentSet || o == ZonePatch
}

// Change is a catalog update delivered to views. It carries the complete new value, so applying it
// is idempotent.
type Change struct {
	Op       Op
	Node     *catalog.Node     // NodeSet, NodeGone
	Instance *catalog.Instance // InstanceSet, InstanceGone
	Resolver *catalog.Resolver `cbor:",omitempty"` // ResolverSet, ResolverGone
	Mesh     *Mesh             `cbor:",omitempty"` // MeshSet, MeshGone
	Document *Document         `cbor:",omitempty"` // DocumentSet, DocumentGone
	Patch    *dnszone.Patch    `cbor:",omitempty"` // ZonePatch
}

// Batch groups the changes made by one transaction. Views receive batches in index order.
type Batch struct {
	Index   uint64
	Reset   bool // discard the previous state; Changes describes the complete new state
	Changes []Change
}

// EpochAccepted is a special epoch for a rebuilt cluster. It means that an operator has accepted the loss of the old data. The
// decision is encoded as an epoch so that subscribers learn of it as they learn of a restore. Ordinary epochs never get this high:
// they start at 0, and each restore adds 1.
const EpochAccepted = 1 << 32
