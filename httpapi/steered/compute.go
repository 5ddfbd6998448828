package steered

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/cpu"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/roster"
	"consul.internal/steer"
	"consul.internal/view"
	"consul.internal/view/resolve"
)

// computation builds the result for one name.
type computation struct {
	h       *Handler
	q       *question
	request context.Context

	mu sync.Mutex // guards the result while lookups run, which they do concurrently
	*result
}

// compute calculates the traffic shares for q. It calls the reading callback before each service lookup. A slow filter ends
// with request, and the result then has an error.
func (h *Handler) compute(ctx, request context.Context, q *question, reading func(view.Subject)) *result {
	c := &computation{h: h, q: q, request: request, result: new(result)}
	n := c.name(ctx, reading)
	choice := c.choose(ctx, n)
	if q.Connect && q.Form != Shares {
		choice = c.oneIdentity(ctx, n, choice)
	}
	c.confirmed = n.Now
	for _, l := range c.lookups {
		c.filtered = c.filtered || (l.filtered && slices.ContainsFunc(choice.Targets, l.isOf))
		refused := l.who == nil && h.deps.Rights != nil && fault.Of(l.err) == fault.Denied
		if refused && q.isLocal(l.datacenter) {
			c.err = l.err // the token has become invalid
		}
		if at := n.Now.Add(-l.state.Age); l.state.Stale && l.err == nil && at.Before(c.confirmed) {
			c.confirmed = at
		}
	}
	if c.err = cmp.Or(c.err, choice.Err); c.err == nil && len(choice.Used) == 0 {
		c.err = h.doubt(ctx, q, c.lookups)
	}
	c.entries = entries(&choice, q)
	if q.Form != Shares && c.err == nil {
		c.warnOfLocalToken(&choice)
		c.err = c.adapt(ctx)
	}
	// Other requests get this result too, so the wait has no end.
	_ = cpu.Run(deadline.Detach(ctx), cpu.SizeOf(c.entries), func() {
		if q.Form == Catalog {
			encode(c.result, flatten(c.entries))
		} else {
			encode(c.result, c.entries)
		}
	})
	return c.result
}

// name returns the lookup of the asked name. Its callbacks record the inputs of the result.
func (c *computation) name(ctx context.Context, reading func(view.Subject)) *resolve.Name {
	q := c.q
	n := &resolve.Name{
		Service: q.Service, Datacenter: q.Datacenter, Client: q.Client, Now: time.Now(),
		Tagged: q.narrows(), OnlyPassing: q.Passing || q.OnlyPassing, OneHop: !q.Connect,
	}
	n.Source = func(ctx context.Context, datacenter, service string) (*view.Service, view.State, error) {
		reading(q.subject(service))
		l := c.h.lookUp(ctx, q, datacenter, service)
		svc := l.restrict()
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.lookups) == 0 { // the asked name comes first, and alone
			c.home = svc
		}
		if !errors.Is(ctx.Err(), context.Canceled) { // a lookup is canceled when an earlier target makes it unnecessary
			c.lookups = append(c.lookups, l)
		}
		return svc, l.state, l.err
	}
	n.Datacenters = func(ctx context.Context) roster.List {
		c.datacenters = new(c.h.deps.Datacenters(ctx))
		return *c.datacenters
	}
	if q.narrows() || len(q.Switches) > 0 {
		n.Narrow = func(datacenter string, all []*catalog.Instance) []*catalog.Instance {
			all = c.switchedOn(ctx, datacenter, all)
			some, err := cpu.Scan(c.request, 0, func(t *cpu.Turn) ([]*catalog.Instance, error) { return q.matching(t, all) })
			c.mu.Lock()
			defer c.mu.Unlock()
			c.err = cmp.Or(c.err, err)
			return some
		}
	}
	if q.Passing {
		n.Policy = withoutLastResort
	}
	return n
}

// choose divides the traffic of a name. The result then expires, and is stale, no later than that choice.
func (c *computation) choose(ctx context.Context, n *resolve.Name) steer.Choice {
	choice := n.Route(ctx, ctx).Choose(ctx)
	c.stale = c.stale || choice.Stale
	if !choice.Until.IsZero() && (c.until.IsZero() || choice.Until.Before(c.until)) {
		c.until = choice.Until
	}
	return choice
}

// entries returns the instances of a choice. In the form Shares, their weights are the same as in SRV records.
func entries(c *steer.Choice, q *question) []Entry {
	shares := c.Shares(true)
	if q.Form != Shares && c.Policy.Traffic == nil && len(c.Used) == 1 {
		shares = withWeightless(shares, c.Used[0].Instances)
	}
	out := make([]Entry, len(shares))
	for n, weight := range steer.Weights(shares) {
		s, node := shares[n], shares[n].Instance.Node
		datacenter := node.Datacenter
		if q.isLocal(s.Target.Datacenter) {
			datacenter = q.Client.Datacenter
		} else if !catalog.EqualFold(s.Target.Datacenter, datacenter) {
			datacenter = s.Target.Datacenter
		}
		if datacenter != node.Datacenter {
			node = new(*node)
			node.Datacenter = datacenter
		}
		i := &catalog.Instance{Node: node, Service: s.Instance.Service, Checks: edge.List(s.Instance.Checks)}
		out[n] = Entry{q.translator.Instance(i), s.Share, c.Source(s.Level), q.isOwn(i) && catalog.EqualFold(datacenter, q.asked())}
		if q.Form == Shares {
			out[n].edit().Weights = catalog.Weights{Passing: weight, Warning: weight}
		}
	}
	return out
}

// withWeightless adds the instances with the weight 0 to the shares of one target, because DNS returns them if there is no policy.
// Both lists are in the same order.
func withWeightless(shares []steer.Share, all []*catalog.Instance) []steer.Share {
	for n, i := range all {
		if n == len(shares) || shares[n].Instance != i {
			shares = slices.Insert(shares, n, steer.Share{Target: shares[0].Target, Instance: i, Level: shares[0].Level})
		}
	}
	return shares
}

func flatten(entries []Entry) []*catalog.ServiceNode {
	flat := make([]*catalog.ServiceNode, len(entries))
	for n, e := range entries {
		flat[n] = edge.Flat(e.Instance)
	}
	return flat
}
