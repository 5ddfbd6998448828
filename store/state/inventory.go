package state

import (
	"iter"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
)

// Inventory reads nodes together with their services and checks.
type Inventory struct {
	tx    *memdb.Txn
	ws    memdb.WatchSet
	pacer Pacer // optional
}

// Pacer lets a long read pause. After it has returned an error, the read returns an incomplete list.
type Pacer func(rows int) error

func (p Pacer) ends(rows int) bool { return p != nil && p(rows) != nil }

// Inventory returns a consistent view of the current inventory. Its lists are watched through
// ws.
func (s *State) Inventory(ws memdb.WatchSet) Inventory {
	return Inventory{tx: s.read(ws), ws: ws}
}

// Paced returns a view whose lists report their progress to p.
func (r Inventory) Paced(p Pacer) Inventory { return Inventory{r.tx, r.ws, p} }

// Nodes returns the given node or, if node is "", all nodes sorted by name. Each includes its
// services and checks, sorted by ID.
func (r Inventory) Nodes(node string) (uint64, []*catalog.Inventory) {
	out := []*catalog.Inventory{}
	if node == "" {
		out = slices.AppendSeq(out, r.After(""))
	} else if n, ok := findNode(r.tx, node); ok {
		out = append(out, r.of(n))
	}
	return r.Index(), out
}

// Index returns the index of the last change to a node, service or check.
func (r Inventory) Index() uint64 {
	return max(indexAt(r.tx, r.ws, keyNodes, nil), indexAt(r.tx, r.ws, keyServices, nil), indexAt(r.tx, r.ws, keyChecks, nil))
}

// After yields the nodes whose names follow a name, as Nodes returns them. The caller may modify the items.
func (r Inventory) After(name string) iter.Seq[*catalog.Inventory] {
	return func(yield func(*catalog.Inventory) bool) {
		it, err := r.tx.LowerBound(tableNodes, primary, nodeKey(name))
		must(err)
		iterate(it, func(n *catalog.Node) bool {
			if catalog.EqualFold(n.Name, name) {
				return true
			}
			i := r.of(n)
			return !r.pacer.ends(1+len(i.Services)+len(i.Checks)) && yield(i)
		})
	}
}

func (r Inventory) of(n *catalog.Node) *catalog.Inventory {
	i := &catalog.Inventory{Node: n, Checks: slices.Collect(withPrefix[*catalog.Check](r.tx, tableChecks, primary, nodeKey(n.Name)))}
	for row := range withPrefix[*serviceRow](r.tx, tableServices, primary, nodeKey(n.Name)) {
		i.Services = append(i.Services, row.Service)
	}
	return i
}

// Instances returns all instances of all services, without checks, sorted by node and service ID.
func (r Inventory) Instances() (uint64, []*catalog.Instance) {
	return r.InstancesOn(func(*catalog.Node) bool { return true })
}

func (r Inventory) instancesIndex() uint64 {
	return max(indexAt(r.tx, r.ws, keyServices, nil), indexAt(r.tx, r.ws, keyNodes, nil))
}

// InstancesOn is like Instances, for the nodes that match.
func (r Inventory) InstancesOn(matches func(*catalog.Node) bool) (uint64, []*catalog.Instance) {
	out := []*catalog.Instance{}
	for n := range withPrefix[*catalog.Node](r.tx, tableNodes, primary, "") {
		before := len(out)
		if matches(n) {
			for row := range withPrefix[*serviceRow](r.tx, tableServices, primary, nodeKey(n.Name)) {
				out = append(out, &catalog.Instance{Node: n, Service: row.Service, HealthySince: row.HealthySince})
			}
		}
		if r.pacer.ends(1 + len(out) - before) {
			break
		}
	}
	return r.instancesIndex(), out
}

// Service returns a service by node and service ID. The node may be given by name or ID.
func (r Inventory) Service(node, id string) (*catalog.Service, bool) {
	row, ok := first[*serviceRow](r.tx, tableServices, primary, serviceKey(r.nameOf(node), id))
	if !ok {
		return nil, false
	}
	return row.Service, true
}

// Check returns a check by node and check ID. The node may be given by name or ID.
func (r Inventory) Check(node, id string) (*catalog.Check, bool) {
	return first[*catalog.Check](r.tx, tableChecks, primary, checkKey(r.nameOf(node), id))
}

// nameOf resolves a node name or ID to the node's name. It returns an unknown node unchanged.
func (r Inventory) nameOf(node string) string {
	if n, ok := findNode(r.tx, node); ok {
		return n.Name
	}
	return node
}
