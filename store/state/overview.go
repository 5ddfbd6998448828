package state

import (
	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
)

// OverviewFilter selects what an overview counts.
type OverviewFilter struct {
	Node    func(*catalog.Node) bool
	Service func(name string) bool
	Check   func(*catalog.Check) bool
}

// OverviewIndex returns the index of the last change to any node, service or check.
func (s *State) OverviewIndex(ws memdb.WatchSet) uint64 {
	tx := s.read(ws)
	return max(indexAt(tx, ws, keyNodes, nil), indexAt(tx, ws, keyServices, nil), indexAt(tx, ws, keyChecks, nil))
}

// Overview counts nodes, services and checks by status. The status of a node or service is that
// of its worst check.
func (s *State) Overview(seen OverviewFilter) *catalog.Overview {
	tx := s.read(nil)
	nodes, services, checks := new(catalog.Tally), map[string]*catalog.Tally{}, map[string]*catalog.Tally{}
	named := func(of map[string]*catalog.Tally, name string) *catalog.Tally {
		t := of[name]
		if t == nil {
			t = &catalog.Tally{Name: name}
			of[name] = t
		}
		return t
	}
	for n := range withPrefix[*catalog.Node](tx, tableNodes, primary, "") {
		if !seen.Node(n) {
			continue
		}
		own := catalog.Passing
		of := map[string]catalog.Status{} // status of the worst check by service ID
		for c := range withPrefix[*catalog.Check](tx, tableChecks, primary, nodeKey(n.Name)) {
			if !seen.Check(c) {
				continue
			}
			named(checks, c.Name).Add(c.Status)
			if c.ServiceID == "" {
				own = worse(own, c.Status)
			} else {
				of[c.ServiceID] = worse(of[c.ServiceID], c.Status)
			}
		}
		nodes.Add(own)
		for row := range withPrefix[*serviceRow](tx, tableServices, primary, nodeKey(n.Name)) {
			if seen.Service(row.Service.Name) {
				named(services, row.Service.Name).Add(worse(own, of[row.Service.ID]))
			}
		}
	}
	return &catalog.Overview{Nodes: []*catalog.Tally{nodes}, Services: catalog.Tallies(services), Checks: catalog.Tallies(checks)}
}

// worse returns the worse of two statuses; "" counts as passing.
func worse(a, b catalog.Status) catalog.Status {
	return catalog.Worst([]*catalog.Check{{Status: a}, {Status: b}})
}
