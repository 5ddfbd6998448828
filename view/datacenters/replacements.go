package datacenters

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/model/roster"
	"consul.internal/steer"
	"consul.internal/view"
	"consul.internal/view/resolve"
	"golang.org/x/sync/errgroup"
)

// A drained instance answers a name that has nothing else. An agent that has the drain, but has never needed the failover target,
// would thus return to the instance as soon as it is cut off. It therefore looks up the targets before it confirms.

// parallelLoads limits the names that are resolved at once.
const parallelLoads = 16

var errNoRoom = fault.Newf(fault.Unavailable, "the agent's cache is full")

// displaced is a name that a drain may send to another target.
type displaced struct {
	view.Subject
	tag string
}

// LoadReplacements looks up the targets that take over from the instances of a drain, and reports whether the agent now has them. Call it
// after Refresh. from describes this agent as a client.
func (w *Views) LoadReplacements(ctx context.Context, c *arrival.Change, from resolve.Name) bool {
	var lacking atomic.Bool
	w.forEachDisplaced(ctx, c, from, func(n *resolve.Name) {
		if ctx.Err() != nil || !isSettled(n, n.Route(ctx, ctx).Choose(ctx)) || !loadSpare(ctx, n, c.Spares) {
			lacking.Store(true)
		}
	})
	return !lacking.Load()
}

// loadSpare is like a lookup below any.consul that searches only some datacenters.
func loadSpare(ctx context.Context, n *resolve.Name, spares []string) bool {
	if len(spares) == 0 {
		return true
	}
	known := slices.Clone(n.Datacenters(ctx).All())
	n.Datacenters = roster.Of(slices.DeleteFunc(known, func(dc string) bool { return !slices.Contains(spares, dc) })...)
	return isSettled(n, n.Everywhere(ctx, ctx, false).Choose(ctx))
}

// FindSpares returns the value for c.Spares. Only the leader searches, because that opens a session for every datacenter.
func (w *Views) FindSpares(ctx context.Context, c *arrival.Change, from resolve.Name) []string {
	var mu sync.Mutex
	found := map[string]bool{}
	w.forEachDisplaced(ctx, c, from, func(n *resolve.Name) {
		choice := n.Everywhere(ctx, ctx, false).Choose(ctx)
		mu.Lock()
		defer mu.Unlock()
		for _, t := range choice.Used {
			if choice.HasHealthy() && !w.own(t.Datacenter) {
				found[t.Datacenter] = true
			}
		}
	})
	return slices.Sorted(maps.Keys(found))
}

// forEachDisplaced calls visit concurrently for the names that c may send to another target.
func (w *Views) forEachDisplaced(ctx context.Context, c *arrival.Change, from resolve.Name, visit func(*resolve.Name)) {
	if c.IsMaintenance() { // such an instance is never given out
		return
	}
	var visits errgroup.Group
	visits.SetLimit(parallelLoads)
	for name := range w.displacedBy(ctx, c, from.OnlyPassing) {
		visits.Go(func() error {
			visit(w.lookupOf(name, from))
			return nil
		})
	}
	_ = visits.Wait() // no visit returns an error
}

// displacedBy returns the names of which this agent has a copy that may be left with drained instances alone, and the names that lead
// to them.
func (w *Views) displacedBy(ctx context.Context, c *arrival.Change, onlyPassing bool) map[displaced]bool {
	names := map[displaced]bool{}
	for subject, service := range w.held(ctx, c) {
		for _, tag := range exhaustedTags(c, service, onlyPassing) {
			names[displaced{subject, tag}] = true
			if tag != "" {
				continue
			}
			for _, leading := range c.Services {
				names[displaced{Subject: view.Subject{Kind: subject.Kind, Name: leading}}] = true
			}
		}
	}
	return names
}

// held is view.Mirror.Held for any datacenter.
func (w *Views) held(ctx context.Context, c *arrival.Change) map[view.Subject]*view.Service {
	if m := w.mirrorOf(c.Datacenter); m != nil {
		return m.Held(c)
	}
	if !w.own(c.Datacenter) {
		return nil
	}
	held, names := map[view.Subject]*view.Service{}, c.Services
	if c.AllServices {
		all, _ := w.ServiceNames() // a server that cannot list its names gives out none of them
		names = all.Services
	}
	for _, name := range names {
		held[view.ServiceSubject(name)], _, _ = w.Service(ctx, "", name)
		held[view.EndpointsSubject(name)], _, _ = w.Endpoints(ctx, "", name)
	}
	return held
}

// exhaustedTags returns the tags of a service for which c leaves no healthy instance. "" stands for the service itself, or for one of
// its subsets. s may be nil.
func exhaustedTags(c *arrival.Change, s *view.Service, onlyPassing bool) []string {
	if s == nil || s.Rules == nil { // the drain would be among the rules
		return nil
	}
	drained, kept := map[string]bool{}, map[string]bool{}
	for _, i := range s.Instances {
		tags := kept
		switch {
		case steer.HealthOf(i, onlyPassing) != steer.Healthy:
			continue
		case c.Selects(i):
			tags = drained
		case slices.ContainsFunc(s.Rules.Drains, func(d *catalog.Drain) bool { return d.Covers(i) }):
			continue
		}
		tags[""] = true
		for _, tag := range i.Service.Tags {
			tags[catalog.Fold(tag)] = catalog.ValidDNSName(tag) || tag == ""
		}
	}
	kept[""] = kept[""] && len(s.Rules.Subsets) == 0
	maps.DeleteFunc(drained, func(tag string, isName bool) bool { return !isName || kept[tag] })
	return slices.Collect(maps.Keys(drained))
}

// lookupOf completes n for one name.
func (w *Views) lookupOf(name displaced, n resolve.Name) *resolve.Name {
	n.Service, n.Now, n.Source, n.Tagged = name.Name, time.Now(), w.sourceWithoutEviction(name.Kind), name.tag != ""
	n.OneHop = name.Kind == view.KindService
	if n.Tagged {
		n.Narrow = func(_ string, all []*catalog.Instance) []*catalog.Instance {
			return slices.DeleteFunc(slices.Clone(all), func(i *catalog.Instance) bool {
				return !slices.ContainsFunc(i.Service.Tags, func(tag string) bool { return catalog.EqualFold(tag, name.tag) })
			})
		}
	}
	return &n
}

// isSettled reports false if a name has no healthy instance, and one of its targets is not current here.
func isSettled(n *resolve.Name, choice steer.Choice) bool {
	doubtful := func(t steer.Target) bool {
		if t.Lost {
			return !n.Tagged // the leader only notes a tag without a target, so a lost datacenter must not hold it back here
		}
		hidden := errors.Is(t.Err, fault.Denied) && len(choice.Used) == 0 // the DNS token may not read the name at all
		return t.State != steer.Current && !hidden
	}
	return choice.HasHealthy() || !slices.ContainsFunc(choice.Targets, doubtful)
}

// sourceWithoutEviction looks up services or endpoints, unless that could displace another copy.
func (w *Views) sourceWithoutEviction(kind view.Kind) func(context.Context, string, string) (*view.Service, view.State, error) {
	return func(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
		m := w.mirrorOf(dc)
		free := (m == nil && w.own(dc)) || (m != nil && m.HasEntry(view.Subject{Kind: kind, Name: catalog.Fold(name)}))
		switch {
		case !free && !w.deps.Budget.HasRoom():
			return nil, view.State{}, errNoRoom
		case kind == view.KindEndpoints:
			return w.Endpoints(ctx, dc, name)
		}
		return w.Service(ctx, dc, name)
	}
}
