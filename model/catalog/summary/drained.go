package summary

import (
	"maps"
	"slices"

	"consul.internal/model/catalog"
)

// drained returns the value of Row.Drained.
func (it *Item) drained(drains []*catalog.Drain) (n int) {
	instances := it.instances
	if it.node != nil {
		instances = []*catalog.Instance{{Node: it.node, Service: new(catalog.Service)}}
	}
	for _, i := range instances {
		if i.DrainedBy(drains...) {
			n++
		}
	}
	return n
}

// Outcome counts what becomes of a service's drained instances when their drain ends.
type Outcome struct {
	Service                            string
	Returning, Unhealthy, StillDrained int
}

func (o *Outcome) add(i *catalog.Instance, others []*catalog.Drain) {
	switch {
	case i.DrainedBy(others...):
		o.StillDrained++
	case slices.ContainsFunc(i.Checks, func(c *catalog.Check) bool { return c.Status == catalog.Critical }):
		o.Unhealthy++
	default:
		o.Returning++
	}
}

// DrainEnd is the preview of the end of a drain.
type DrainEnd struct {
	Total Outcome
	Rows  []Outcome // one page of the services
}

// drainEnd previews the end of the drain q.Drain, and counts its services. It leaves out sidecars, which follow their service.
func (c Catalog) drainEnd(q Query) (*DrainEnd, int) {
	end := new(DrainEnd)
	at := slices.IndexFunc(c.Drains, func(d *catalog.Drain) bool { return d.ID == q.Drain })
	if at < 0 {
		return end, 0
	}
	others := slices.Concat(c.Drains[:at], c.Drains[at+1:])
	var all []Outcome
	for it := range c.paced(c.Services) {
		row := Outcome{}
		for _, i := range it.instances {
			if it.proxies == "" && i.DrainedBy(c.Drains[at]) {
				row.Service = it.Name
				row.add(i, others)
				end.Total.add(i, others)
			}
		}
		if row.Service != "" {
			all = append(all, row)
		}
	}
	end.Rows = page(all, q)
	return end, len(all)
}

// ZoneList is a page of the availability zones of all nodes and instances, sorted by name.
type ZoneList struct{ Names []string }

func (c Catalog) zones(q Query) (*ZoneList, int) {
	set := map[string]bool{}
	for it := range c.paced(c.Services) {
		for _, i := range it.instances {
			if l := i.Service.Locality; l != nil {
				set[l.Zone] = true
			}
		}
	}
	for _, it := range c.Nodes {
		set[it.Zone] = true
	}
	delete(set, "")
	return &ZoneList{page(slices.Sorted(maps.Keys(set)), q)}, len(set)
}
