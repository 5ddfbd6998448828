package answers

import (
	"context"
	"maps"
	"slices"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/steer"
	"consul.internal/store/state"
	"consul.internal/view"
	"consul.internal/view/resolve"
)

// Stranded finds the tags, ports, subsets, redirects, records and prepared queries whose instances are all drained once the drain d has started.
// services lists the services that d affects. Stranded returns the number of these names, and the first few that the token may
// read.
func (r *Resolver) Stranded(ctx context.Context, d *catalog.Drain, services []string) (count int, listed []string, err error) {
	next, err := cpu.Compute(ctx, cpu.Rows(r.state.Rows().Catalog(), ""), func() (*state.State, error) {
		return r.state.Assume(func(tx *state.Txn) error { return tx.StartDrain(d, false) })
	})
	if err != nil {
		return 0, nil, err
	}
	return New(r.b, r.v, next).StrandedBy(ctx, d, services)
}

// StrandedBy is like Stranded for a drain that has started.
func (r *Resolver) StrandedBy(ctx context.Context, d *catalog.Drain, services []string) (count int, listed []string, err error) {
	names, err := cpu.Scan(ctx, cpu.Rows(r.state.Rows().Catalog(), ""), func(t *cpu.Turn) ([]authdns.Name, error) {
		set := nameSet{}
		r.collect(t, set, Scope{Services: services})
		for _, service := range services { // the preview has a row for each of these
			delete(set, catalog.Fold(service)+".service."+r.domain)
			r.collectPorts(t, set, catalog.Fold(service))
			r.collectConnect(set, catalog.Fold(service))
		}
		return set.sorted(), nil
	})
	if err != nil {
		return 0, nil, err
	}
	stranded := make([]bool, len(names))
	givesOut := func(c steer.Choice) bool {
		return slices.ContainsFunc(c.Used, func(t steer.Target) bool {
			return r.local(t.Datacenter) && d.Affects(t.Service) && slices.ContainsFunc(t.Instances, d.Covers)
		})
	}
	err = each(ctx, names, func(ctx context.Context, i int) { stranded[i] = givesOut(r.resolve(ctx, names[i], maxChain).choice) })
	add := func(name string, quoted bool) {
		count++
		if quoted && len(listed) < maxListed {
			listed = append(listed, name)
		}
	}
	for i, n := range names {
		if stranded[i] {
			add(dnszone.Display(n.Owner), r.quotes(n))
		}
	}
	for _, service := range services {
		cpu.Pace(ctx)
		for _, subset := range r.drainedSubsets(d, service) {
			add("subset "+subset+" of "+service, r.v.QuotesService(service))
		}
	}
	for _, service := range slices.Sorted(maps.Keys(r.Dependents(services))) {
		cpu.Pace(ctx)
		if givesOut(r.chooseRedirectedHere(ctx, service)) {
			add(service+" as asked from other datacenters", r.v.QuotesService(service))
		}
	}
	return count, listed, err
}

// collectPorts adds the names of a service's named ports.
func (r *Resolver) collectPorts(t *cpu.Turn, to nameSet, service string) {
	if t.Rows(r.state.Rows().Service(service, false)) != nil {
		return
	}
	_, instances := r.state.CatalogService(nil, service, false)
	for _, i := range instances {
		for _, port := range i.Service.Ports {
			n := authdns.Name{Kind: authdns.Service, Label: service, PortName: catalog.Fold(port.Name)}
			n.Owner = service + ".service." + n.PortName + ".port." + r.domain
			to[n.Owner] = n
		}
	}
}

// collectConnect adds the .connect name of a service that is in the mesh.
func (r *Resolver) collectConnect(to nameSet, service string) {
	if _, endpoints := r.state.CatalogService(nil, service, true); len(endpoints) > 0 {
		n := r.chooser.Parse(service + ".connect." + r.domain)
		to[n.Owner] = n
	}
}

// chooseRedirectedHere resolves a service for a client in another datacenter, if its resolver redirects to this one. DNS follows no
// resolver's failover after such a redirect, so the name can have fewer targets there than here.
func (r *Resolver) chooseRedirectedHere(ctx context.Context, service string) steer.Choice {
	const elsewhere = "another datacenter" // not a valid name
	if rules := r.state.Rules(service); rules == nil || rules.Redirect == nil || !catalog.EqualFold(rules.Redirect.Datacenter, r.datacenter) {
		return steer.Choice{}
	}
	n := resolve.Name{Service: service, Client: steer.Client{Datacenter: elsewhere}, Now: r.now, Datacenters: r.b.Roster, OneHop: true}
	n.Source = func(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
		if dc == elsewhere {
			dc = "" // config entries are the same everywhere
		}
		return r.service(ctx, dc, name, false)
	}
	return n.Route(ctx, ctx).Choose(ctx)
}

// drainedSubsets returns the subsets of a service that lose their last healthy instance to d.
func (r *Resolver) drainedSubsets(d *catalog.Drain, service string) (names []string) {
	e := r.state.ConfigEntries().Set().Get(configentry.KindServiceResolver, service)
	if e == nil {
		return nil
	}
	rules := view.NewRules(e.Names())
	if rules == nil { // the resolver has only settings of the mesh
		return nil
	}
	_, instances := r.state.ServiceInstances(nil, service, false)
	_, _, drains := r.state.Steering(nil, service)
	for _, subset := range slices.Sorted(maps.Keys(rules.Subsets)) {
		t := steer.Target{Drains: steer.InEffect(drains, r.now, false)}
		for _, i := range instances {
			if rules.In(subset, i) && steer.HealthOf(i, rules.OnlyPassing(subset)) == steer.Healthy {
				t.Add(i, steer.Healthy)
			}
		}
		if len(t.Instances) == 0 && slices.ContainsFunc(t.Drained(), d.Covers) {
			names = append(names, subset)
		}
	}
	return names
}
