// Package summary condenses the catalog for the web UI: lists of services and nodes with their health, and the causes of failures.
// It does no I/O.
package summary

import (
	"iter"
	"maps"
	"slices"

	"consul.internal/model/catalog"
)

// Row is one entry in the list of services or nodes.
type Row struct {
	Name   string
	Health Health // counts a service's instances, or all checks on a node

	// Drained counts a service's drained instances. For a node it is 1 if a drain of all services covers the node.
	Drained int `cbor:",omitempty"`

	Tags     []string // services only
	Nodes    int      // number of nodes running the service
	Sidecars Health   // health of the service's sidecars; set by Catalog.Select

	ID, Address, Zone string // nodes only
	Maintenance       bool
	Own               *Health // counts node-level checks only; nil for a service
	Failing           Names   // the services that have a critical check on the node
}

// deciding returns the health counts that determine the row's displayed state and sort order.
func (r *Row) deciding() Health {
	switch {
	case r.Maintenance:
		return Health{Maintenance: 1}
	case r.Own != nil && r.Own.All() == 0, r.Health.All() == 0:
		return Health{Passing: 1}
	case r.Own != nil:
		return *r.Own
	case r.Sidecars.severity() < r.Health.severity() && r.Sidecars.All() > 0 && !r.Health.Down():
		return Health{Passing: 1, Warning: r.Sidecars.Warning, Critical: r.Sidecars.Critical, Maintenance: r.Sidecars.Maintenance}
	}
	return r.Health
}

// State returns the color of a row. A service is "critical" only if it is down, and "warning" if it is degraded. A node has the
// worst state of its own checks.
func (r Row) State() string { return r.stateAt(r.deciding().severity()) }

func (r *Row) stateAt(severity int) string {
	state := stateOf(severity)
	if isService := r.Nodes > 0; isService && state == "critical" && !r.Health.Down() {
		return "warning"
	}
	return state
}

// Item is a Row together with the records it was computed from. It is immutable.
type Item struct {
	Row
	order     string // sort key: Natural(Name)
	rank      int    // the severity of Row.State
	proxies   string // if all instances are sidecars of one service, that service's lower-case name; otherwise ""
	instances []*catalog.Instance
	node      *catalog.Node
	checks    []*catalog.Check
}

// Service summarises a service's instances, which must be sorted by node.
func Service(name string, instances []*catalog.Instance) *Item {
	it := &Item{Row: Row{Name: name}, order: Natural(name), instances: instances}
	for n, i := range instances {
		it.Health.Add(OfInstance(i))
		if behind := catalog.Fold(i.Service.Proxy.DestinationServiceName); n == 0 {
			it.proxies = behind
		} else if behind != it.proxies {
			it.proxies = ""
		}
		if n == 0 || !slices.Equal(instances[n-1].Service.Tags, i.Service.Tags) {
			it.Tags = append(it.Tags, i.Service.Tags...)
		}
		if n == 0 || instances[n-1].Node.Name != i.Node.Name {
			it.Nodes++
		}
	}
	slices.Sort(it.Tags)
	it.Tags = slices.Compact(it.Tags)
	return it.ranked()
}

// Node summarises a node, given all the checks on it.
func Node(n *catalog.Node, checks []*catalog.Check) *Item {
	it := &Item{Row: Row{Name: n.Name, ID: n.ID, Address: n.Address, Own: new(Health)}, order: Natural(n.Name), node: n, checks: checks}
	if n.Locality != nil {
		it.Zone = n.Locality.Zone
	}
	var failing []string
	planned := func(c *catalog.Check) bool { // Checks do not say which service a sidecar belongs to, so rely on the default sidecar ID.
		return slices.ContainsFunc(checks, func(m *catalog.Check) bool {
			return m.IsMaintenance() && (m.ServiceID == "" || m.ServiceID == c.ServiceID || m.ServiceID+"-sidecar-proxy" == c.ServiceID)
		})
	}
	for _, c := range checks {
		it.Health.Add(OfCheck(c))
		it.Maintenance = it.Maintenance || c.CheckID == catalog.NodeMaintenance
		if c.ServiceID == "" {
			it.Own.Add(OfCheck(c))
		} else if c.Status == catalog.Critical && !planned(c) {
			failing = append(failing, c.ServiceName)
		}
	}
	slices.Sort(failing)
	failing = slices.Compact(failing)
	it.Failing = Names{failing[:min(len(failing), maxNames)], len(failing)}
	return it.ranked()
}

func (it *Item) ranked() *Item {
	it.rank = it.deciding().severity()
	return it
}

// Catalog lists all services and nodes, sorted by name, ignoring case.
type Catalog struct {
	Services, Nodes []*Item
	Drains          []*catalog.Drain // the active drains that Row.Drained counts; optional
	// Pace is optional. Select tells it the number of rows that it goes through. After an error, the result is incomplete.
	Pace func(rows int) error
}

// paced yields items, and reports their instances and checks to c.Pace.
func (c Catalog) paced(items []*Item) iter.Seq[*Item] {
	return func(yield func(*Item) bool) {
		for _, it := range items {
			if (c.Pace != nil && c.Pace(1+len(it.instances)+len(it.checks)) != nil) || !yield(it) {
				return
			}
		}
	}
}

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
				DestinationInMaintenance: s.Proxy.DestinationServiceID != "" &&
					slices.ContainsFunc(checks[catalog.Fold(s.Proxy.DestinationServiceID)], (*catalog.Check).IsMaintenance),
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
	part.Drains, part.Pace = c.Drains, c.Pace
	hiddenInstance := func(i *catalog.Instance) bool { return !node(i.Node.Name) || !service(i.Service.Name) }
	for it := range c.paced(c.Services) {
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
	for it := range c.paced(c.Nodes) {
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
