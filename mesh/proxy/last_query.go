package proxy

import (
	"context"
	"errors"
	"maps"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/arrival"
	"consul.internal/steer"
)

// Refresh renews the results of prepared queries that the sidecars keep for outages, if they lack a change. It reports whether all
// have the change now. The proxy keeps no other instances.
func (p *Proxy) Refresh(ctx context.Context, c *arrival.Change) bool {
	p.setup.Lock()
	sidecars := slices.Collect(maps.Values(p.sidecars))
	p.setup.Unlock()
	for _, s := range sidecars {
		s.mu.Lock()
		routes := maps.Clone(s.routes)
		s.mu.Unlock()
		for to, r := range routes {
			if !r.lastQuery.Load().lacks(c) {
				continue
			}
			if _, _ = p.execute(ctx, s, r, to); r.lastQuery.Load().lacks(c) { // after a failure, the old result stays
				return false
			}
		}
	}
	return true
}

// lacks reports whether r, which may be nil, gives out an instance that c takes out.
func (r *Result) lacks(c *arrival.Change) bool {
	return r != nil && steer.ResultLacks(c, r.Datacenter, r.Instances, r.Candidates)
}

// execute runs the prepared query of a route. It keeps the result, and returns the kept one if the servers do not answer.
func (p *Proxy) execute(ctx context.Context, s *sidecar, r *route, to target) (Result, error) {
	res, err := p.deps.Source.Query(ctx, p.spelled(to), to.name, s.token())
	switch {
	case err == nil:
		r.lastQuery.Store(new(res))
	case errors.Is(err, fault.NotFound), errors.Is(err, fault.Denied):
		r.lastQuery.Store(nil) // drop the cached result, so that a later outage does not serve it
	default:
		if known := r.lastQuery.Load(); known != nil {
			return known.shuffled(), nil
		}
	}
	return res, err
}
