package summary

import "consul.internal/model/catalog"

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

// CoveredBy returns the instances of a service that d drains. It leaves out sidecars, which follow their service.
func (it *Item) CoveredBy(d *catalog.Drain) (covered []*catalog.Instance) {
	for _, i := range it.instances {
		if it.proxies == "" && i.DrainedBy(d) {
			covered = append(covered, i)
		}
	}
	return covered
}
