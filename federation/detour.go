package federation

import (
	"context"
	"errors"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/view"
)

// This file finds the shortest chain of relays to a remote datacenter; see view.Detour.

// chainShare replaces relayShare in the middle of a chain, where dividing the time again would leave too little of it.
const chainShare = 0.9

// sessionOver opens a server's session for a remote datacenter at the first route that accepts it. A relay whose own detour
// is too long gets another turn with a greater limit, after the routes that are shorter.
func (r *Router) sessionOver(ctx context.Context, dc string, routes []route) (view.Session, error) {
	ctx = rpc.ToDatacenter(ctx, dc)
	err := errNoServer(dc)
	for len(routes) > 0 {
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
		wider, ok := w.widened()
		if !ok || !errors.Is(err, view.ErrRelayed) {
			continue
		}
		if wider.limit.Lossy {
			r.relayHistory.markUnfit(dc)
		}
		at := slices.IndexFunc(routes, func(later route) bool { return later.stage > wider.stage })
		if at < 0 {
			at = len(routes)
		}
		routes = slices.Insert(routes, at, wider)
	}
	return nil, err
}
