package bridge

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"consul.internal/model/catalog"
)

// nodes indexes all or part of a catalog. Keys at every level are case-folded names or IDs.
type nodes map[string]*node

type node struct {
	*catalog.Node
	services map[string]*catalog.Service
	checks   map[string]*catalog.Check
}

func newNode(n *catalog.Node) *node {
	return &node{n, map[string]*catalog.Service{}, map[string]*catalog.Check{}}
}

func index(list []*catalog.Inventory) nodes {
	out := make(nodes, len(list))
	for _, i := range list {
		n := newNode(i.Node)
		for _, s := range i.Services {
			n.put(s)
		}
		n.put(nil, i.Checks...)
		out[catalog.Fold(i.Name)] = n
	}
	return out
}

// put adds s and the given checks to n. s may be nil.
func (n *node) put(s *catalog.Service, checks ...*catalog.Check) {
	if s != nil {
		n.services[catalog.Fold(s.ID)] = s
	}
	for _, c := range checks {
		n.checks[catalog.Fold(c.CheckID)] = c
	}
}

func (n *node) hasAgent() bool { return n.checks[catalog.Fold(catalog.SerfHealth)] != nil }

// imported reports whether the node and all its services are copies from the source.
func (n *node) imported() bool {
	if n.Meta[catalog.MetaFollowed] == "" || n.hasAgent() {
		return false
	}
	for _, s := range n.services {
		if !s.Followed() {
			return false
		}
	}
	return true
}

// hasTwin reports whether n is an external (agentless) node that already has an instance matching
// i, as happens after "consul migrate". Such an instance is neither imported nor published.
func (n *node) hasTwin(i *catalog.Instance) bool {
	s := n.services[catalog.Fold(i.Service.ID)]
	if s == nil || s.Followed() || n.hasAgent() {
		return false
	}
	return n.Address == i.Node.Address && s.Name == i.Service.Name && s.Address == i.Service.Address && s.Port == i.Service.Port
}

// checksByService groups n's checks by case-folded service ID. Node-level checks are under "".
func (n *node) checksByService() map[string][]*catalog.Check {
	out := map[string][]*catalog.Check{}
	for _, c := range n.checks {
		id := catalog.Fold(c.ServiceID)
		out[id] = append(out[id], c)
	}
	return out
}

func (n *node) instances() iter.Seq[*catalog.Instance] {
	return func(yield func(*catalog.Instance) bool) {
		checks := n.checksByService()
		for id, s := range n.services {
			if !yield(&catalog.Instance{Node: n.Node, Service: s, Checks: slices.Concat(checks[""], checks[id])}) {
				return
			}
		}
	}
}

// additions returns registrations for the parts of n that are missing or different in the existing
// node, which may be nil. Node-level checks come first, and each service is registered together with
// its checks, so a failing instance never appears healthy.
func (n *node) additions(have *node) []catalog.Registration {
	if have == nil {
		have = newNode(&catalog.Node{})
	}
	checks := n.checksByService()
	differs := func(c *catalog.Check) bool {
		o := have.checks[catalog.Fold(c.CheckID)]
		return o == nil || o.Name != c.Name || o.Status != c.Status ||
			o.Notes != c.Notes || o.Output != c.Output || o.ServiceID != c.ServiceID
	}
	var out []catalog.Registration
	sameNode := have.Address == n.Address && maps.Equal(have.Meta, n.Meta) && locality(have.Node) == locality(n.Node) &&
		maps.Equal(have.TaggedAddresses, n.TaggedAddresses)
	if !sameNode || slices.ContainsFunc(checks[""], differs) {
		out = append(out, catalog.Registration{Node: n.Node, Checks: checks[""]})
	}
	for id, s := range n.services {
		if o := have.services[id]; o == nil || !o.SameContent(s) || slices.ContainsFunc(checks[id], differs) {
			out = append(out, catalog.Registration{Node: n.Node, Service: s, Checks: checks[id]})
		}
	}
	return out
}

func locality(n *catalog.Node) catalog.Locality { return *cmp.Or(n.Locality, &catalog.Locality{}) }

// surplus returns the services and checks of n that are absent from want. It omits the checks of
// surplus services, because removing a service also removes its checks.
func (n *node) surplus(want *node) (services []*catalog.Service, checks []*catalog.Check) {
	for id, s := range n.services {
		if want.services[id] == nil {
			services = append(services, s)
		}
	}
	for id, c := range n.checks {
		if want.checks[id] == nil && (c.ServiceID == "" || want.services[catalog.Fold(c.ServiceID)] != nil) {
			checks = append(checks, c)
		}
	}
	return services, checks
}
