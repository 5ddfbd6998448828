package configentry

import "consul.internal/model/catalog"

// MetaAffectsDNS is a Meta key of service-resolver entries. With the value "false", the resolver applies only to the mesh and not
// to DNS, as in Consul. "consul migrate" sets this value on the resolvers that it copies.
const MetaAffectsDNS = "affects-dns"

// AffectsDNS reports whether a service-resolver entry applies to the service's name in DNS.
func (e *Entry) AffectsDNS() bool { return e.Meta[MetaAffectsDNS] != "false" }

// Names returns the settings of a service-resolver entry that select instances, or nil if there are
// none. Targets in peered clusters are unsupported and omitted.
func (e *Entry) Names() *catalog.Resolver {
	r := e.Body.ServiceResolver
	if e.Kind != KindServiceResolver || r == nil {
		return nil
	}
	out := &catalog.Resolver{Service: e.Name, DefaultSubset: r.DefaultSubset}
	if to := r.Redirect; to != nil && to.Peer == "" && to.SamenessGroup == "" {
		out.Redirect = &catalog.Target{Service: to.Service, Subset: to.ServiceSubset, Datacenter: to.Datacenter}
	}
	for subset, f := range r.Failover {
		if targets := f.targets(); len(targets) > 0 {
			if out.Failover == nil {
				out.Failover = map[string][]catalog.Target{}
			}
			out.Failover[subset] = targets
		}
	}
	for name, s := range r.Subsets {
		if out.Subsets == nil {
			out.Subsets = map[string]catalog.Subset{}
		}
		out.Subsets[name] = catalog.Subset{Filter: s.Filter, OnlyPassing: s.OnlyPassing}
	}
	if out.Redirect == nil && len(out.Failover) == 0 && len(out.Subsets) == 0 {
		return nil
	}
	return out
}

// targets returns the failover targets in the order they are tried, omitting peers.
func (f *Failover) targets() []catalog.Target {
	var out []catalog.Target
	for _, t := range f.Targets {
		if t.Peer == "" {
			out = append(out, catalog.Target{Service: t.Service, Subset: t.ServiceSubset, Datacenter: t.Datacenter})
		}
	}
	for _, dc := range f.Datacenters {
		out = append(out, catalog.Target{Service: f.Service, Subset: f.ServiceSubset, Datacenter: dc})
	}
	if len(out) == 0 && (f.Service != "" || f.ServiceSubset != "") {
		out = append(out, catalog.Target{Service: f.Service, Subset: f.ServiceSubset})
	}
	return out
}
