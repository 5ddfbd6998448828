package datacenters

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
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

// LoadReplacements looks up the targets that take over from the instances of a drain, and reports whether the agent now has them. Call it
// after Refresh. from describes this agent as a client.
func (w *Views) LoadReplacements(ctx context.Context, c *arrival.Change, from resolve.Name) bool {
	notify.Signal(w.copied) // KeepReplacements notes the versions now, while their subscriptions last
	return w.loadReplacements(ctx, c, w.held(ctx, c), from)
}

func (w *Views) loadReplacements(ctx context.Context, c *arrival.Change, held copies, from resolve.Name) bool {
	var lacking atomic.Bool
	w.forEachDisplaced(c, held, from, func(name arrival.Name, n *resolve.Name) {
		spares := c.Moves.Datacenters
		if !c.Names(name.Service) { // the service has come after the leader's search
			spares = n.Datacenters(ctx).All()
		}
		if ctx.Err() != nil || !isSettled(n, n.Route(ctx, ctx).Choose(ctx)) || !loadSpare(ctx, n, spares) {
			lacking.Store(true)
		}
	})
	return w.loadQueryTargets(ctx, c, held, from.Datacenters) && !lacking.Load()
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

// FindMoves returns the value for c.Moves. Only the leader searches, because that opens a session for every datacenter.
func (w *Views) FindMoves(ctx context.Context, c *arrival.Change, from resolve.Name) (moves arrival.Moves) {
	var mu sync.Mutex
	w.forEachDisplaced(c, w.held(ctx, c), from, func(name arrival.Name, n *resolve.Name) {
		choice := n.Everywhere(ctx, ctx, false).Choose(ctx)
		if !choice.HasHealthy() || w.own(choice.Used[0].Datacenter) {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		if dc := choice.Used[0].Datacenter; !slices.Contains(moves.Datacenters, dc) {
			moves.Datacenters = append(moves.Datacenters, dc)
		}
		if len(moves.Names) < arrival.MaxServices {
			moves.Names = append(moves.Names, name)
		}
	})
	return moves
}

// forEachDisplaced calls visit concurrently for the names that c may send to another target.
func (w *Views) forEachDisplaced(c *arrival.Change, held copies, from resolve.Name, visit func(arrival.Name, *resolve.Name)) {
	if c.IsMaintenance() { // such an instance is never given out
		return
	}
	var visits errgroup.Group
	visits.SetLimit(parallelLoads)
	for name := range displacedBy(c, held, from.OnlyPassing) {
		visits.Go(func() error {
			visit(name, w.lookupOf(name, from))
			return nil
		})
	}
	_ = visits.Wait() // no visit returns an error
}

// lookupOf completes n for one name.
func (w *Views) lookupOf(name arrival.Name, n resolve.Name) *resolve.Name {
	kind := view.KindService
	if name.Mesh {
		kind = view.KindEndpoints
	}
	n.Service, n.Now, n.Source = name.Service, time.Now(), w.sourceWithoutEviction(kind)
	n.Tagged, n.OneHop = name.Tag != "" || name.Port != 0, !name.Mesh
	if name.Narrowing != (arrival.Narrowing{}) {
		n.Narrow = func(_ string, all []*catalog.Instance) []*catalog.Instance {
			return slices.DeleteFunc(slices.Clone(all), name.Excludes)
		}
	}
	return &n
}

// isSettled reports false if a name has no healthy instance, and one of its targets is not current here.
func isSettled(n *resolve.Name, choice steer.Choice) bool {
	doubtful := func(t steer.Target) bool {
		if t.Lost {
			return n.Narrow == nil // a tag or a port may stay without a target, so a lost datacenter must not hold it back here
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
