package dns

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	"consul.internal/internal/hclconf"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// offerInstead suggests variants of the explained name, replacing label with each element of others.
func (c *inquiry) offerInstead(d *Verdict, e *dnsserver.Explanation, label string, others []string) {
	name := "." + catalog.Fold(e.Name)
	for _, other := range others {
		near := strings.Replace(name, "."+label+".", "."+other+".", 1)
		if near == name { // try the RFC 2782 form, _label
			near = strings.Replace(name, "._"+label+".", "._"+other+".", 1)
		}
		if near = strings.Trim(near, "."); e.Record == nil {
			d.Near = append(d.Near, near)
		} else {
			d.say("Its target may be meant to be %s.", other)
		}
	}
}

// offerServices suggests services whose names resemble the first label of the explained name. A later label may name their datacenter.
func (c *inquiry) offerServices(d *Verdict, e *dnsserver.Explanation) {
	labels, dc, known := strings.Split(strings.TrimSuffix(catalog.Fold(e.Name), "."), "."), c.dc, c.datacenters()
	if i := slices.IndexFunc(labels[1:], func(label string) bool { return slices.Contains(known, label) }); i >= 0 {
		dc = labels[1+i]
	}
	names, err := c.namesOf(acl.Service, dc)
	if err != nil {
		return
	}
	suffix := ".service." + e.Domain
	if dc != c.Settings().Datacenter {
		suffix = ".service." + dc + "." + e.Domain
	}
	for _, service := range nearest(labels[0], nameable(acl.Service, names)) {
		d.Near = append(d.Near, service+suffix)
	}
}

// offerDatacenters says which other datacenters have the explained service, and suggests its names there.
func (c *inquiry) offerDatacenters(d *Verdict, e *dnsserver.Explanation) {
	others := slices.DeleteFunc(c.datacenters(), func(dc string) bool { return dc == DatacenterOf(e, c.dc) })
	others = others[:min(len(others), nearDatacenters)]
	has := make([]bool, len(others))
	var wg sync.WaitGroup
	for i, dc := range others {
		in := &rpc.ServiceRequest{ReadOptions: staleRead(c.r), Service: e.Label}
		in.Datacenter = dc
		wg.Go(func() {
			out, err := rpc.Call(c.r.Context(), c.Caller, rpc.CatalogService, in)
			has[i] = err == nil && len(out.Instances) > 0
		})
	}
	wg.Wait()
	var found, near []string
	for i, dc := range others {
		if has[i] {
			found, near = append(found, dc), append(near, e.Label+".service."+dc+"."+e.Domain)
		}
	}
	if len(found) > 0 {
		d.say("The service is registered in %s. A name without a datacenter leads there only by failover.", strings.Join(found, ", "))
		d.Near = slices.Concat(near[:min(len(near), nearNames)], d.Near)
	}
}

// datacenters returns the known datacenters with the nearest first, or nil if no server answers.
func (c *inquiry) datacenters() []string {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.CatalogDatacenters, &rpc.DatacentersRequest{ReadOptions: staleRead(c.r)})
	if err != nil {
		return nil
	}
	return slices.Clone(out.Datacenters)
}

// nameable returns the names that DNS can serve: valid host names, with underscores allowed. A service name must also be a single
// label.
func nameable(what acl.Resource, names []string) []string {
	return slices.DeleteFunc(names, func(n string) bool {
		return !catalog.Resolvable(n) || (what == acl.Service && strings.Contains(n, "."))
	})
}

// namesOf returns the case-folded, sorted names of the services, nodes or prepared queries that the token may read.
func (c *inquiry) namesOf(what acl.Resource, dc string) (names []string, err error) {
	ctx, opts := c.r.Context(), staleRead(c.r)
	opts.Datacenter = dc
	switch what {
	case acl.Node:
		out, err := rpc.Call(ctx, c.Caller, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: opts, Brief: true})
		if err != nil {
			return nil, err
		}
		for _, n := range out.Nodes {
			names = append(names, catalog.Fold(n.Name))
		}
	case acl.Query:
		out, err := rpc.Call(ctx, c.Caller, rpc.QueryList, &rpc.QueryListRequest{ReadOptions: opts})
		if err != nil {
			return nil, err
		}
		for _, q := range out.Queries {
			names = append(names, catalog.Fold(cmp.Or(q.Name, q.ID)))
		}
	default:
		out, err := rpc.Call(ctx, c.Caller, rpc.CatalogServices, &rpc.ServicesRequest{ReadOptions: opts, Brief: true})
		if err != nil {
			return nil, err
		}
		for name := range out.Services {
			names = append(names, catalog.Fold(name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// nearest returns the names that a user may have meant by word. Names within a small edit distance come first, followed by names
// that contain word.
func nearest(word string, names []string) (near []string) {
	const maxEdits = 3 // the largest edit distance that hclconf.Nearest accepts
	alike := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return max(len(n)-len(word), len(word)-len(n)) > maxEdits })
	for i := 1; i < len(word) && len(near) == 0; i++ { // two swapped letters are two edits, which is too many for a short word
		if at := slices.Index(alike, word[:i-1]+word[i:i+1]+word[i-1:i]+word[i+1:]); at >= 0 {
			near = append(near, alike[at])
			alike = slices.Delete(alike, at, at+1)
		}
	}
	for len(near) < nearNames {
		best := hclconf.Nearest(word, alike)
		if best == "" {
			break
		}
		near = append(near, best)
		alike = slices.DeleteFunc(alike, func(n string) bool { return n == best })
	}
	for _, n := range names {
		if len(near) < nearNames && len(word) >= maxEdits && strings.Contains(n, word) && !slices.Contains(near, n) {
			near = append(near, n)
		}
	}
	return near
}
