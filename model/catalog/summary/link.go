package summary

import (
	"cmp"
	"slices"

	"consul.internal/model/catalog"
)

// Link records that Source's sidecar has Destination as an upstream.
type Link struct {
	Source, Destination string
	Datacenter          string // as written in the upstream; may be empty
}

func (c Catalog) links(search string) (all []Link) {
	for it := range c.paced(c.Services) {
		for _, i := range it.instances {
			for _, u := range catalog.Objects(i.Service.Proxy.Upstreams) {
				l := Link{i.Service.Proxy.DestinationServiceName, u.Text("DestinationName"), u.Text("Datacenter")}
				if u.Text("DestinationType") != "prepared_query" && contains(search, l.Source, l.Destination) {
					all = append(all, l)
				}
			}
		}
	}
	slices.SortFunc(all, Link.Compare)
	return slices.Compact(all)
}

// Compare orders links by source, then destination.
func (l Link) Compare(o Link) int {
	return cmp.Or(cmp.Compare(l.Source, o.Source), cmp.Compare(l.Destination, o.Destination), cmp.Compare(l.Datacenter, o.Datacenter))
}
