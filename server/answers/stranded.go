package answers

import (
	"context"
	"maps"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/steer"
	"consul.internal/store/state"
	"consul.internal/view"
)

// Stranded finds the tags, subsets, records and prepared queries whose instances are all drained once the drain d has started.
// services lists the services that d affects. Stranded returns the number of these names, and the first few that the token may
// read.
func (r *Resolver) Stranded(ctx context.Context, d *catalog.Drain, services []string) (count int, listed []string, err error) {
	next, err := r.state.Assume(func(tx *state.Txn) error { return tx.StartDrain(d, false) })
	if err != nil {
		return 0, nil, err
	}
	return New(r.b, r.v, next).StrandedBy(ctx, d, services)
}

// StrandedBy is like Stranded for a drain that has started.
func (r *Resolver) StrandedBy(ctx context.Context, d *catalog.Drain, services []string) (count int, listed []string, err error) {
	set := nameSet{}
	r.collect(set, Scope{Services: services})
	for _, service := range services { // the preview has a row for each of these
		delete(set, catalog.Fold(service)+".service."+r.domain)
	}
	names := set.sorted()
	stranded := make([]bool, len(names))
	err = each(ctx, len(names), func(ctx context.Context, i int) {
		stranded[i] = slices.ContainsFunc(r.resolve(ctx, names[i], maxChain).choice.Used, func(t steer.Target) bool {
			return r.local(t.Datacenter) && d.Affects(t.Service) && slices.ContainsFunc(t.Instances, d.Covers)
		})
	})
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
		for _, subset := range r.drainedSubsets(d, service) {
			add("subset "+subset+" of "+service, r.v.QuotesService(service))
		}
	}
	return count, listed, err
}

// drainedSubsets returns the subsets of a service that lose their last healthy instance to d.
func (r *Resolver) drainedSubsets(d *catalog.Drain, service string) (names []string) {
	e := r.state.ConfigEntries().Set().Get(configentry.KindServiceResolver, service)
	if e == nil {
		return nil
	}
	rules := view.NewRules(e.Names())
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
