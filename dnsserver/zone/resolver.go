package zone

import (
	"cmp"
	"context"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/view"
)

// maxRedirects limits redirects between services, to guard against loops.
const maxRedirects = 8

// lookup returns the healthy instances of a target; the subset "" selects the default. It follows service
// resolver redirects up to and including the first that leads to another datacenter. It also returns the
// rules whose failover applies, or nil. The home rules are those that have failed over to the target, if
// any. It does not modify q and may be called concurrently.
func (q *query) lookup(ctx context.Context, at catalog.Target, home *view.Rules) (found steer.Target, rules *view.Rules) {
	remote, stale := false, false
	for range maxRedirects {
		svc, st, err := q.z.src.Service(ctx, at.Datacenter, at.Service)
		stale = stale || st.Stale
		st.Stale = stale
		found = st.Target(err)
		found.Datacenter, found.Service = cmp.Or(at.Datacenter, q.z.opt.Datacenter), at.Service
		if svc == nil {
			return found, nil
		}
		if rules = svc.Rules; rules != nil && rules.Redirect != nil && !remote {
			from := at
			at = view.Redirect(from, *rules.Redirect)
			if remote = !q.z.sameDatacenter(at.Datacenter, from.Datacenter); remote {
				ctx = q.remoteCtx
			}
			if remote || at.Service != from.Service {
				continue
			}
		}
		here := *q
		here.name.Datacenter = at.Datacenter
		found.Subset = cmp.Or(at.Subset, rules.Default())
		if home != nil && catalog.EqualFold(home.Service, at.Service) {
			svc = &view.Service{Instances: svc.Instances, Rules: rules.Defining(found.Subset, home)}
		}
		found.Instances = here.healthyOf(inSubset(svc, found.Subset))
		if remote {
			return found, nil
		}
		return found, rules
	}
	return found, nil
}

// lookups returns a function for each target that looks it up.
func (q *query) lookups(targets []catalog.Target, home *view.Rules) []steer.Lookup {
	out := make([]steer.Lookup, len(targets))
	for i, t := range targets {
		out[i] = func(ctx context.Context) steer.Target {
			found, _ := q.lookup(ctx, t, home)
			return found
		}
	}
	return out
}

// choose returns the targets that answer the queried name: the service and its failover targets, or the
// datacenters of "any" and "all".
func (q *query) choose() steer.Choice {
	if others, several := q.datacenters(); several {
		home, _ := q.lookup(q.ctx, catalog.Target{Service: q.name.Label, Datacenter: q.z.opt.Datacenter}, nil)
		targets := make([]catalog.Target, len(others))
		for i, dc := range others {
			targets[i] = catalog.Target{Service: q.name.Label, Datacenter: dc}
		}
		further := q.lookups(targets, nil)
		if q.z.opt.Joining != nil && q.z.opt.Joining() {
			further = append(further, view.Unlisted)
		}
		return steer.Collect(q.remoteCtx, steer.Policy{All: q.name.Datacenter == labelAll}, home, further)
	}
	home, rules := q.lookup(q.ctx, catalog.Target{Service: q.name.Label, Datacenter: q.name.Datacenter}, nil)
	home.Lost = false // a name that spells out its datacenter keeps its last known answer
	failover := rules.FailoverOf(catalog.Target{Service: home.Service, Subset: home.Subset, Datacenter: q.name.Datacenter})
	return steer.Collect(q.remoteCtx, steer.Policy{}, home, q.lookups(failover, rules))
}

// sameDatacenter reports whether a and b name the same datacenter; "" means the local one.
func (z *Zone) sameDatacenter(a, b string) bool {
	own := func(dc string) string {
		if dc == "" {
			return z.opt.Datacenter
		}
		return dc
	}
	return catalog.EqualFold(own(a), own(b))
}

// inSubset returns the service with only the instances of a subset.
func inSubset(svc *view.Service, subset string) *view.Service {
	if svc == nil || subset == "" {
		return svc
	}
	only := *svc
	only.Instances = slices.DeleteFunc(slices.Clone(svc.Instances), func(i *catalog.Instance) bool {
		return !svc.Rules.In(subset, i) || svc.Rules.OnlyPassing(subset) && i.Status() != catalog.Passing
	})
	return &only
}
