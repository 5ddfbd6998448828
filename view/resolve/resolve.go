// Package resolve finds where the name of a service leads. It follows redirects, splits and failover through the views, and
// lets package steer divide the traffic. DNS and the mesh proxy both call it.
package resolve

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/future"
	"consul.internal/model/catalog"
	"consul.internal/model/roster"
	"consul.internal/steer"
	"consul.internal/view"
)

// Name describes one lookup of a service, with all the inputs that determine the result.
type Name struct {
	// Source looks up a service or its mesh endpoints. An empty datacenter means the local one.
	Source     func(ctx context.Context, datacenter, service string) (*view.Service, view.State, error)
	Service    string
	Datacenter string       // set only if the queried name includes a datacenter
	Client     steer.Client // Client.Datacenter is the local datacenter
	Now        time.Time
	// LocalUntil is the deadline for lookups in the local datacenter, including those of split legs and failover targets. It stops
	// applying once any lookup has gone to a remote datacenter. Optional.
	LocalUntil time.Time
	// left is 1 once a lookup has gone to a remote datacenter. It is accessed atomically, but is not an atomic.Bool because an
	// unused Name may be copied.
	left int32
	// found is like left, and is 1 once a lookup has returned a service.
	found int32
	// versions belongs to the latest Route.
	versions *versions

	Datacenters roster.Source // optional
	// Narrow filters a datacenter's instances down to those that match the query. It must not modify its argument. Optional.
	Narrow func(datacenter string, all []*catalog.Instance) []*catalog.Instance
	// Order sorts or shuffles the healthy instances of a datacenter. Optional.
	Order func(datacenter string, healthy []*catalog.Instance)
	// Policy returns the traffic policy to use instead of a service's stored policy. stored may be nil. Optional.
	Policy func(service string, stored *catalog.Policy) *catalog.Policy

	Tagged      bool // the query filters by a service tag
	OnlyPassing bool // a warning counts as a failure
	OneHop      bool // after a redirect to another datacenter, ignore further redirects and that resolver's failover
	Direct      bool // ignore redirects, splits, and the failover targets of other services
}

// HasFound reports whether any service on the way exists.
func (n *Name) HasFound() bool { return atomic.LoadInt32(&n.found) == 1 }

// maxFailovers limits the datacenters in a traffic policy's failover. Further datacenters are ignored.
const maxFailovers = 32

// Route holds the targets that a name resolves to, before any failover target has been looked up.
type Route struct {
	Policy steer.Policy
	Legs   []steer.Leg
	Rules  *view.Rules // rules of the service at the end of the redirect chain, or nil

	unsplit func() steer.Leg // returns the service as a single leg; nil if its traffic policy has no split
}

// Choose looks up as many failover targets as needed, and divides the traffic.
func (r *Route) Choose(ctx context.Context) steer.Choice {
	return r.orUnsplit(func(legs []steer.Leg) steer.Choice { return steer.Split(ctx, r.Policy, legs) })
}

// Exhaust is like Choose, but also looks up the failover targets that get no traffic, for steer.Choice.Retries.
func (r *Route) Exhaust(ctx context.Context) steer.Choice {
	all := r.Policy
	all.All = true
	return r.orUnsplit(func(legs []steer.Leg) steer.Choice {
		return steer.Choose(r.Policy, steer.Split(ctx, all, legs).Targets)
	})
}

// orUnsplit calls choose with the legs of the split. If the legs are known to have no usable instances, for example because their
// subsets were deleted, it chooses again as if the service had no split.
func (r *Route) orUnsplit(choose func([]steer.Leg) steer.Choice) steer.Choice {
	c := choose(r.Legs)
	if len(c.Used) > 0 || c.Err != nil || r.unsplit == nil {
		return c
	}
	whole := choose([]steer.Leg{r.unsplit()})
	if len(whole.Used) == 0 && whole.Err == nil {
		return c
	}
	whole.Stale, whole.Unsplit = whole.Stale || c.Stale, true
	if !c.Until.IsZero() && (whole.Until.IsZero() || c.Until.Before(whole.Until)) {
		whole.Until = c.Until
	}
	return whole
}

// Route looks up the service and the legs of its split, if any. The context near bounds lookups in the queried datacenter, and far
// bounds all other lookups.
func (n *Name) Route(near, far context.Context) *Route {
	n.versions = new(versions)
	home := n.start(near, far, catalog.Target{Service: n.Service, Datacenter: n.Datacenter}, nil)
	r := &Route{Policy: steer.Policy{Traffic: home.Policy, Client: n.Client, Now: n.Now}, Rules: home.rules}
	var parts []part
	switch {
	case n.hasSplit(&home):
		parts = n.split(far, part{1, home}, nil)
		r.unsplit = func() steer.Leg { return n.leg(far, part{1, home}, home) }
	case home.splitter != nil && !n.Direct:
		parts, r.Policy.Fixed = n.bySplitter(far, part{1, home}, nil), true
	default:
		r.Legs = []steer.Leg{n.leg(far, part{1, home}, home)}
	}
	for _, p := range parts {
		r.Legs = append(r.Legs, n.leg(far, p, home))
	}
	return r
}

// leg turns p, one part of a split, into a steer.Leg by adding its failover targets. home is the queried service. Failover
// datacenters in home's own policy take precedence. If there are none, and p is a different service with its own policy, p's policy
// applies.
func (n *Name) leg(ctx context.Context, p part, home lookupResult) steer.Leg {
	if n.spells(p.Datacenter) {
		p.Lost = false // a query that names its datacenter still gets the last known answer
	}
	policy := home.Policy
	if own := p.own(&home); own != nil && (policy == nil || policy.DefaultFailover || len(policy.Failover) == 0) {
		policy = own
	}
	p.Target = p.limited(&home)
	return steer.Leg{Weight: p.weight, First: p.Target, Further: n.failover(ctx, p.lookupResult, policy)}
}

// Everywhere returns a Route that tries the local datacenter first and then all other datacenters, nearest first. If all is set,
// the answer includes every datacenter that has instances. Name.Datacenter must be empty.
func (n *Name) Everywhere(near, far context.Context, all bool) *Route {
	n.versions = new(versions)
	home := n.lookUp(near, far, catalog.Target{Service: n.Service, Datacenter: n.Client.Datacenter}, nil)
	from := lookupResult{Target: steer.Target{Service: home.Service}, at: catalog.Target{Service: n.Service}}
	others := n.inDatacenters(far, from, []string{catalog.Nearest}, math.MaxInt)
	return &Route{
		Policy: steer.Policy{Client: n.Client, Now: n.Now, All: all, Adopt: true},
		Legs:   []steer.Leg{{Weight: 1, First: home.Target, Further: others}},
	}
}

// part is one weighted branch (leg) of a traffic split.
type part struct {
	weight float64
	lookupResult
}

// split looks up the legs of the split in whole.Policy. A leg that points to another service with a split is divided recursively.
// The argument above lists the services that are already being split. They are not divided again, which prevents cycles.
func (n *Name) split(ctx context.Context, whole part, above []string) (parts []part) {
	var wg sync.WaitGroup
	defer wg.Wait()
	legs, total := whole.Policy.Split[:min(len(whole.Policy.Split), catalog.MaxParts)], 0.0
	waits := make([]func() lookupResult, len(legs))
	for i, l := range legs {
		total += l.Weight
		waits[i] = func() lookupResult { return whole.lookupResult }
		if to := view.Redirect(whole.at, l.To); !n.same(to, whole.at) {
			waits[i] = future.Go(&wg, func() lookupResult { return n.start(ctx, ctx, to, whole.rules).behind(whole.lookupResult) })
		}
	}
	above = append(slices.Clip(above), catalog.Fold(whole.Service))
	for i, l := range legs {
		p := part{whole.weight * l.Weight / cmp.Or(total, 1), waits[i]()}
		if l.To.Service == "" {
			p.splitter = nil // the traffic policy's split overrides the same service's splitter
		}
		if l.To.Datacenter == "" && l.To.Subset == "" {
			parts = append(parts, n.divide(ctx, p, above, len(parts))...)
		} else {
			parts = append(parts, p)
		}
	}
	return parts
}

// failover returns the failover targets for one leg of a name. Targets in the leg's service resolver take precedence over those in
// the traffic policy p.
func (n *Name) failover(ctx context.Context, from lookupResult, p *catalog.Policy) []steer.Lookup {
	if targets := from.rules.FailoverOf(from.at); len(targets) > 0 {
		if n.Direct {
			targets = slices.DeleteFunc(targets, func(t catalog.Target) bool { return !catalog.EqualFold(t.Service, from.Service) })
		}
		return n.lookups(targets, from)
	}
	if p == nil || n.Datacenter != "" || (p.DefaultFailover && n.Tagged) {
		return nil
	}
	return n.inDatacenters(ctx, from, p.Failover, maxFailovers)
}

// inDatacenters returns a lookup of from's service in each of the named datacenters, up to limit. It skips from's own datacenter.
func (n *Name) inDatacenters(ctx context.Context, from lookupResult, names []string, limit int) []steer.Lookup {
	var datacenters roster.List
	if n.Datacenters != nil && slices.Contains(names, catalog.Nearest) {
		datacenters = n.Datacenters(ctx)
	}
	var targets []catalog.Target
	seen := map[string]bool{n.datacenter(from.at.Datacenter): true}
	for _, name := range names {
		list := []string{name}
		if name == catalog.Nearest {
			list = datacenters.All()
		}
		for _, dc := range list {
			if dc = catalog.Fold(dc); !seen[dc] && len(targets) < limit {
				seen[dc] = true
				targets = append(targets, catalog.Target{Service: from.at.Service, Subset: from.at.Subset, Datacenter: dc})
			}
		}
	}
	out := n.lookups(targets, from)
	if datacenters.Partial {
		out = append(out, view.Unlisted)
	}
	return out
}

func (n *Name) lookups(targets []catalog.Target, from lookupResult) []steer.Lookup {
	out := make([]steer.Lookup, len(targets))
	for i, t := range targets {
		out[i] = func(ctx context.Context) steer.Target { return n.lookUp(ctx, ctx, t, from.rules).limited(&from) }
	}
	return out
}

// datacenter returns the case-folded name of a datacenter; "" means the local datacenter.
func (n *Name) datacenter(name string) string { return catalog.Fold(cmp.Or(name, n.Client.Datacenter)) }

// spells reports whether the query explicitly names the given datacenter.
func (n *Name) spells(datacenter string) bool {
	return n.Datacenter != "" && n.datacenter(datacenter) == n.datacenter(n.Datacenter)
}

func (n *Name) same(a, b catalog.Target) bool {
	return catalog.EqualFold(a.Service, b.Service) && a.Subset == b.Subset && n.datacenter(a.Datacenter) == n.datacenter(b.Datacenter)
}
