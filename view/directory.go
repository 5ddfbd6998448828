package view

import (
	"iter"
	"net/netip"
	"sync"
	"sync/atomic"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// Service is an immutable snapshot of a service's instances and resolver rules.
type Service struct {
	Name      string              // original spelling, taken from the first instance or else the resolver
	Instances []*catalog.Instance // sorted by node name and service ID; empty only if there are rules
	Rules     *Rules              // compiled service resolver, or nil
	Index     uint64              // index of the last batch that changed the service

	endpoints bool // Instances are the service's mesh endpoints (KindEndpoints)
}

// Node pairs a catalog node with the index of its last change. It is immutable.
type Node struct {
	Node  *catalog.Node
	Index uint64 // index of the last batch that changed the node
}

// Address lists the nodes and instances that share an IP address. It is immutable.
type Address struct {
	Nodes    []*catalog.Node     // sorted by name
	Services []*catalog.Instance // instances that set this as their service address; sorted by node name and service ID
}

// Directory is an in-memory index of all services, nodes and addresses in one datacenter. Use
// NewDirectory to create one.
//
// Invariants after each Apply:
//   - addrs lists each node and each instance under its present address, and under no former one.
//   - services and endpoints agree with instances; names and parents agree with services and nodes.
//   - A reset leaves nothing from before it, so update.clear must cover every table.
type Directory struct {
	services  table[string, Service]
	endpoints table[string, Service]
	documents table[Subject, changefeed.Document]
	nodes     table[string, Node]
	addrs     table[netip.Addr, Address]
	index     atomic.Uint64
	ready     atomic.Bool
	replaying atomic.Bool
	names     nameHashes
	zones     savedZones

	mu        sync.Mutex // held by Apply; guards the fields below
	instances map[string]map[string]*catalog.Instance
	parents   map[string]int // number of nodes below each parent name
	listeners listeners
}

// NewDirectory returns an empty directory that is not ready.
func NewDirectory() *Directory {
	return &Directory{instances: map[string]map[string]*catalog.Instance{}, parents: map[string]int{}, names: newKnown()}
}

// Service returns the named service, or nil. The lookup is case-insensitive.
func (d *Directory) Service(name string) *Service { return d.services.load(catalog.Fold(name)) }

// service returns the service that s names, or nil. s.Kind must be KindService or KindEndpoints.
func (d *Directory) service(s Subject) *Service { return d.servicesOf(s.Kind).load(s.Name) }

func (d *Directory) servicesOf(k Kind) *table[string, Service] {
	if k == KindEndpoints {
		return &d.endpoints
	}
	return &d.services
}

// Node returns the named node, or nil. The lookup is case-insensitive.
func (d *Directory) Node(name string) *Node { return d.nodes.load(catalog.Fold(name)) }

// Address returns the nodes and instances that use the given IP address, or nil.
func (d *Directory) Address(a netip.Addr) *Address { return d.addrs.load(a.Unmap().WithZone("")) }

// Services iterates over all services in no particular order. It may miss concurrent changes.
func (d *Directory) Services() iter.Seq[*Service] { return d.services.values() }

// Nodes iterates over all nodes in no particular order. It may miss concurrent changes.
func (d *Directory) Nodes() iter.Seq[*Node] { return d.nodes.values() }

// Index returns the index of the last applied batch.
func (d *Directory) Index() uint64 { return d.index.Load() }

// Ready reports whether SetReady has been called. Until then, a name missing from the directory
// may still exist in the catalog.
func (d *Directory) Ready() bool { return d.ready.Load() }

// SetReady marks the directory as complete. Call it when the catalog's whole state has
// been applied, even if it is empty.
func (d *Directory) SetReady() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ready.Store(true)
	d.saveZones()
}

// SetReplaying records whether the server is still loading its state from disk. During that time, the directory does not know which
// DNS zones exist.
func (d *Directory) SetReplaying(replaying bool) { d.replaying.Store(replaying) }
