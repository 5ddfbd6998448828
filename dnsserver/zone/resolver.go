package zone

import (
	"context"
	"slices"
	"sync"

	"consul.internal/catalog"
	"consul.internal/view"
)

const (
	// maxRedirects limits redirects between services, to guard against loops.
	maxRedirects = 8
	// maxTargets is the maximum number of failover targets that are looked up.
	maxTargets = 32
)

// lookup returns the healthy instances in a subset of a service in dc; the subset "" selects the
// default. It follows service resolver redirects up to and including the first that leads to
// another datacenter. It does not modify q and may be called concurrently.
func (q *query) lookup(ctx context.Context, dc, service, subset string) lookupResult {
	f := lookupResult{datacenter: dc}
	for range maxRedirects {
		svc, st, err := q.z.src.Service(ctx, f.datacenter, service)
		if f.state.Stale = f.state.Stale || st.Stale; err != nil {
			f.err = err
			return f
		}
		f.rules = nil
		if svc != nil {
			f.rules = svc.Rules
		}
		if f.subset = subset; subset == "" {
			f.subset = f.rules.Default()
		}
		var to *catalog.Target
		if f.rules != nil && !f.redirected {
			to = f.rules.Redirect
		}
		if to != nil {
			other := to.Service != "" && !catalog.EqualFold(to.Service, service)
			if other {
				service = catalog.Fold(to.Service)
			}
			if to.Datacenter != "" && !q.z.sameDatacenter(to.Datacenter, f.datacenter) {
				f.datacenter, f.redirected = catalog.Fold(to.Datacenter), true
			}
			if other || f.redirected {
				subset = to.Subset
				if f.redirected {
					ctx = q.remoteCtx
				}
				continue
			}
			if to.Subset != "" {
				f.subset = to.Subset
			}
		}
		here := *q
		here.name.Datacenter = f.datacenter
		f.instances = here.healthyOf(inSubset(svc, f.subset))
		return f
	}
	return f
}

// lookupFailover looks up the queried service. If no instance is healthy, it looks up all
// failover targets concurrently and returns the first in order that has healthy instances.
func (q *query) lookupFailover() lookupResult {
	home := q.lookup(q.ctx, q.name.Datacenter, q.name.Label, "")
	if home.err != nil || len(home.instances) > 0 || home.rules == nil || home.redirected {
		return home
	}
	targets, there := home.rules.Failover[home.subset]
	if !there {
		targets = home.rules.Failover["*"]
	}
	targets = targets[:min(len(targets), maxTargets)]
	all := make([]chan lookupResult, len(targets))
	ctx, cancel := context.WithCancel(q.remoteCtx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel() // stop the lookups that are no longer needed
	for i, t := range targets {
		all[i] = make(chan lookupResult, 1)
		dc, service := q.name.Datacenter, catalog.Fold(home.rules.Service)
		if t.Datacenter != "" {
			dc = catalog.Fold(t.Datacenter)
		}
		if t.Service != "" {
			service = catalog.Fold(t.Service)
		}
		wg.Go(func() {
			f := lookupSafely(ctx, q, dc, service, t.Subset)
			all[i] <- f
		})
	}
	for _, next := range all {
		f := <-next
		if f.panicked != nil {
			panic(f.panicked)
		}
		if len(f.instances) > 0 {
			f.state.Stale = f.state.Stale || home.state.Stale
			return f
		}
		if f.err != nil {
			home.err = f.err // the unreachable target may have instances, so avoid NXDOMAIN
		}
	}
	return home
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
