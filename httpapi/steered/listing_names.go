package steered

import (
	"context"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/view"
)

// readableNames returns the sorted, folded names that may have an answer for a caller. It adds their age to o.
func (h *Handler) readableNames(ctx context.Context, who *acl.Principal, o *overview) ([]string, error) {
	known, err := h.names(ctx)
	if err != nil {
		return nil, fault.Newf(fault.Unavailable, `this agent does not know the names of the services: %s; see "consul status"`, err.Error())
	}
	if o.stale = known.Stale; known.Stale {
		o.confirmed = o.confirmed.Add(-known.Age)
	}
	if !h.scanning.take(ctx) {
		return nil, ctx.Err()
	}
	defer h.scanning.release()
	names := known.Services[:0]
	for _, name := range known.Services {
		switch {
		case name == catalog.AllServices:
		case who.Authorizer.Allowed(acl.Service, name, acl.Read):
			names = append(names, catalog.Fold(name))
		default:
			o.filtered = true
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// names returns the local names. While a client agent has no current full copy, it adds the servers' list, which lacks the names
// that have only rules. Extra names do no harm, because each one is looked up.
func (h *Handler) names(ctx context.Context) (view.Names, error) {
	if !h.scanning.take(ctx) {
		return view.Names{}, ctx.Err()
	}
	known, err := h.deps.Views.ServiceNames()
	h.scanning.release()
	if err != nil || known.Pushed {
		return known, err
	}
	err = errNoServer
	if known.Connected {
		const wait = 500 * time.Millisecond // the changes of the known names wait this long too
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		var names []string
		var stale bool
		if names, stale, err = h.deps.ServerNames(ctx); err == nil {
			h.serverNames.Store(&names)
		}
		known.Stale = known.Stale || stale || err != nil
	}
	last := h.serverNames.Load()
	switch {
	case view.Refused(err), last == nil && !known.Complete:
		return known, err
	case last != nil:
		known.Services = append(known.Services, *last...)
	}
	return known, nil
}

var errNoServer = fault.Newf(fault.Unavailable, "it has no full copy, and no server answers")
