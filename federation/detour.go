package federation

import (
	"context"
	"errors"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/view"
)

// This file finds the shortest chain of relays (a view.Detour) to a remote datacenter.

// chainShare is the fraction of a call's remaining time that one relay allots to the next relay in a chain. Applying the smaller
// relayShare at every hop would leave too little time.
const chainShare = 0.9

// sessionOver opens this server's subscription session for a remote datacenter, on the first route that works. A relay refuses if
// it reaches the datacenter through more relays than the route allows. That route is then retried with a higher limit, after the
// shorter routes. Each refusal of a far relay takes seconds, so a server of the datacenter that becomes reachable meanwhile is next.
func (r *Router) sessionOver(ctx context.Context, dc string, routes []route) (view.Session, error) {
	ctx = rpc.ToDatacenter(ctx, dc)
	err := errNoServer(dc)
	seen := map[string]bool{}
	r.newDirectRoutes(dc, seen) // the caller has chosen among these
	for len(routes) > 0 {
		routes = append(r.newDirectRoutes(dc, seen), routes...)
		if ctx.Err() != nil {
			return nil, fault.With(fault.Unavailable, context.Cause(ctx))
		}
		w := routes[0]
		routes = routes[1:]
		if w.server.Indirect && !r.mayForwardNames(dc) {
			err = fault.Newf(fault.Unavailable, "no hub passes on the names of datacenter %s: see \"consul federation status\"", dc)
			continue
		}
		var s view.Session
		if s, err = r.openSession(w.onward(ctx), w); err == nil {
			return s, nil
		}
		if !errors.Is(err, view.ErrRelayed) {
			continue
		}
		if w.limit.Relays+1 >= maxRelays {
			r.relayHistory.markUnfit(dc)
			continue
		}
		w.limit.Relays, w.stage = w.limit.Relays+1, stageChain
		at := slices.IndexFunc(routes, func(later route) bool { return later.stage > w.stage })
		if at < 0 {
			at = len(routes)
		}
		routes = slices.Insert(routes, at, w)
	}
	return nil, err
}

// newDirectRoutes returns the routes to those responsive servers of dc whose ID is not in seen, and adds their IDs to it.
func (r *Router) newDirectRoutes(dc string, seen map[string]bool) (routes []route) {
	set := r.serversOf(dc)
	if set == nil {
		return nil
	}
	alive, _ := set.split()
	for _, sv := range alive {
		if !seen[sv.ID] {
			seen[sv.ID], routes = true, append(routes, route{server: sv, set: set})
		}
	}
	return routes
}
