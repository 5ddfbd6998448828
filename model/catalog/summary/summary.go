// Package summary condenses the catalog for the web pages: lists of services and nodes with
// their health, and the causes of failures. It does no I/O.
package summary

import (
	"maps"
	"slices"

	"consul.internal/model/catalog"
)

// Health counts checks or instances by status.
type Health struct{ Passing, Warning, Critical int }

// Add increments the counter for status s. Maintenance counts as critical.
func (h *Health) Add(s catalog.Status) {
	switch s {
	case catalog.Critical, catalog.Maintenance:
		h.Critical++
	case catalog.Warning:
		h.Warning++
	default:
		h.Passing++
	}
}

// All returns the total of all statuses.
func (h Health) All() int { return h.Passing + h.Warning + h.Critical }

// State returns the worst status counted, or "none" if all counts are zero.
func (h Health) State() string {
	return [...]string{"critical", "warning", "none", "passing"}[h.severity()]
}

// severity returns a sort key that orders the worst state first.
func (h Health) severity() int {
	switch {
	case h.Critical > 0:
		return 0
	case h.Warning > 0:
		return 1
	case h.Passing == 0:
		return 2
	}
	return 3
}

// Row is one entry in the list of services or nodes.
type Row struct {
	Name   string
	Health Health // counts a service's instances, or all checks on a node

	Tags  []string // services only
	Nodes int      // number of nodes running the service

	ID, Address string // nodes only
	Maintenance bool
}

// Item is a Row together with the records it was computed from. It is immutable.
type Item struct {
	Row
	instances []*catalog.Instance
	node      *catalog.Node
	checks    []*catalog.Check
}

// Service summarises a service's instances, which must be sorted by node.
func Service(name string, instances []*catalog.Instance) *Item {
	it := &Item{Row: Row{Name: name}, instances: instances}
	for n, i := range instances {
		it.Health.Add(i.Status())
		if n == 0 || !slices.Equal(instances[n-1].Service.Tags, i.Service.Tags) {
			it.Tags = append(it.Tags, i.Service.Tags...)
		}
		if n == 0 || instances[n-1].Node.Name != i.Node.Name {
			it.Nodes++
		}
	}
	slices.Sort(it.Tags)
	it.Tags = slices.Compact(it.Tags)
	return it
}

// Node summarises a node, given all the checks on it.
func Node(n *catalog.Node, checks []*catalog.Check) *Item {
	it := &Item{Row: Row{Name: n.Name, ID: n.ID, Address: n.Address}, node: n, checks: checks}
	for _, c := range checks {
		it.Health.Add(c.Status)
		it.Maintenance = it.Maintenance || c.CheckID == catalog.NodeMaintenance
	}
	return it
}

// Catalog lists all services and nodes, sorted by name, ignoring case.
type Catalog struct{ Services, Nodes []*Item }

// Of builds a Catalog from inventory, which must be sorted by node.
func Of(inventory []*catalog.Inventory) (c Catalog) {
	byName := map[string][]*catalog.Instance{}
	for _, n := range inventory {
		c.Nodes = append(c.Nodes, Node(n.Node, n.Checks))
		checks := map[string][]*catalog.Check{} // by service ID
		for _, check := range n.Checks {
			id := catalog.Fold(check.ServiceID)
			checks[id] = append(checks[id], check)
		}
		for _, s := range n.Services {
			name := catalog.Fold(s.Name)
			byName[name] = append(byName[name], &catalog.Instance{
				Node: n.Node, Service: s, Checks: slices.Concat(checks[""], checks[catalog.Fold(s.ID)]),
			})
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(byName), catalog.CompareFold) {
		c.Services = append(c.Services, Service(byName[name][0].Service.Name, byName[name]))
	}
	return c
}

// Readable returns c restricted to the services and nodes that the two predicates accept.
func (c Catalog) Readable(service, node func(name string) bool) (part Catalog) {
	hiddenInstance := func(i *catalog.Instance) bool { return !node(i.Node.Name) || !service(i.Service.Name) }
	for _, it := range c.Services {
		if slices.ContainsFunc(it.instances, hiddenInstance) {
			left := slices.DeleteFunc(slices.Clone(it.instances), hiddenInstance)
			if len(left) == 0 {
				continue
			}
			it = Service(left[0].Service.Name, left)
		}
		part.Services = append(part.Services, it)
	}
	hiddenCheck := func(c *catalog.Check) bool { return c.ServiceName != "" && !service(c.ServiceName) }
	for _, it := range c.Nodes {
		if !node(it.Name) {
			continue
		}
		if slices.ContainsFunc(it.checks, hiddenCheck) {
			it = Node(it.node, slices.DeleteFunc(slices.Clone(it.checks), hiddenCheck))
		}
		part.Nodes = append(part.Nodes, it)
	}
	return part
}
