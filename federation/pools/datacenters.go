package pools

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/view"
)

// knownDatacenters caches the datacenter list on a client agent. Clients are not in the WAN pool,
// so they fetch the list from their servers.
type knownDatacenters struct {
	mu      sync.Mutex
	names   []string             // nearest first, from the last reply
	seen    map[string]time.Time // when each datacenter was last reported
	asked   time.Time            // time of the last reply
	tried   time.Time            // time of the last refresh for a DNS query
	joining bool                 // the server was still discovering datacenters at the last reply
	primary string               // the primary datacenter named in the last reply
	busy    chan struct{}        // semaphore that allows one fetch at a time
}

const (
	// datacentersInterval is how often a client agent refreshes the datacenter list.
	datacentersInterval = 30 * time.Second
	// datacentersRetry is the delay before a failed refresh is retried.
	datacentersRetry = time.Second
	// datacentersFresh is how long a fetched list is trusted to be complete. Queries for
	// nonexistent datacenters cost the servers at most one RPC per such period.
	datacentersFresh = time.Second
	// datacentersTimeout is how long a DNS query waits for the servers to confirm that a datacenter
	// exists. It fits within the 500 ms allowed for a cross-datacenter query.
	datacentersTimeout = 450 * time.Millisecond
	// datacentersQuick is how long a DNS query waits for a refresh of the datacenter list before it uses the cached list.
	datacentersQuick = 40 * time.Millisecond
	// datacentersExpiry is how long a datacenter is remembered after servers stop reporting it. A
	// server that has just started may not have discovered the remote datacenters yet.
	datacentersExpiry = 2 * time.Minute
)

func (a *knownDatacenters) init() {
	a.seen, a.busy = map[string]time.Time{}, make(chan struct{}, 1)
}

// keep refreshes the datacenter list periodically until ctx is done.
func (a *knownDatacenters) keep(ctx context.Context, p *Pools) {
	for ctx.Err() == nil {
		wait := datacentersInterval
		if a.ask(ctx, p) != nil {
			wait = datacentersRetry
		}
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
		}
	}
}

// ask fetches the datacenter list from a server, unless it is still fresh. Calls are serialized.
func (a *knownDatacenters) ask(ctx context.Context, p *Pools) error {
	select {
	case a.busy <- struct{}{}:
		defer func() { <-a.busy }()
	case <-ctx.Done():
		return fault.With(fault.Unavailable, context.Cause(ctx))
	}
	if a.fresh() {
		return nil // another goroutine has just asked
	}
	out, err := rpc.Call(ctx, p.router, rpc.CatalogDatacenters, &rpc.DatacentersRequest{})
	if err != nil {
		return err
	}
	now := time.Now()
	a.mu.Lock()
	if a.asked.IsZero() { // first reply: start the expiry of the datacenters whose names were loaded from disk
		for _, dc := range p.views.Mirrored() {
			a.seen[dc] = now
		}
	}
	a.names, a.asked, a.joining, a.primary = out.Datacenters, now, out.Joining, out.Primary
	for _, dc := range out.Datacenters {
		a.seen[dc] = now
	}
	for dc, at := range a.seen {
		if now.Sub(at) > datacentersExpiry {
			delete(a.seen, dc)
		}
	}
	for _, dc := range slices.Sorted(maps.Keys(a.seen)) {
		if !slices.Contains(a.names, dc) {
			a.names = append(a.names, dc)
		}
	}
	known := make([]string, 0, len(a.seen))
	for dc := range a.seen {
		known = append(known, dc)
	}
	a.mu.Unlock()
	p.views.SetDatacenters(known)
	return nil
}

// due reports whether the caller should refresh the list, and if so records the attempt. A refresh is due if the last reply and the
// last attempt are both older than datacentersFresh.
func (a *knownDatacenters) due() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if now.Sub(a.asked) < datacentersFresh || now.Sub(a.tried) < datacentersFresh {
		return false
	}
	a.tried = now
	return true
}

func (a *knownDatacenters) fresh() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.asked.IsZero() && time.Since(a.asked) < datacentersFresh
}

func (a *knownDatacenters) has(dc string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, ok := a.seen[dc]
	return ok
}

func (a *knownDatacenters) list() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.names)
}

// Known reports whether a datacenter exists. On a cache miss, a client agent asks its servers.
func (p *Pools) Known(ctx context.Context, dc string) (bool, error) {
	if p.self.Server {
		return p.certain(slices.Contains(p.serverDatacenters(), dc))
	}
	if p.known.has(dc) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, datacentersTimeout)
	defer cancel()
	if err := p.known.ask(ctx, p); err != nil {
		return false, err
	}
	return p.certain(p.known.has(dc))
}

// Primary returns the primary datacenter as reported by a client agent's servers, or "" if no datacenter was ever promoted.
func (p *Pools) Primary() string {
	p.known.mu.Lock()
	defer p.known.mu.Unlock()
	return p.known.primary
}

// RefreshDatacenters makes a client agent fetch the datacenter list and the primary datacenter from its servers. It does nothing if
// the last reply is newer than datacentersFresh.
func (p *Pools) RefreshDatacenters(ctx context.Context) {
	if !p.self.Server {
		ctx, cancel := context.WithTimeout(ctx, datacentersTimeout)
		defer cancel()
		_ = p.known.ask(ctx, p) // on error, keep the previous reply
	}
}

// certain returns its argument, which says whether a datacenter is known. For an unknown datacenter it returns view.ErrJoining
// while the list of datacenters may be incomplete.
func (p *Pools) certain(known bool) (bool, error) {
	if !known && p.Joining() {
		return false, view.ErrJoining
	}
	return known, nil
}

// Joining reports whether the list of datacenters may still be incomplete. This is the case if the servers have retry_join_wan or
// federation.link but have found no remote datacenter yet. It is also the case for a while on a restored hub and on a new server.
func (p *Pools) Joining() bool {
	if !p.self.Server {
		p.known.mu.Lock()
		defer p.known.mu.Unlock()
		return p.known.joining
	}
	if p.awaitsLinks() || len(p.awaitedBranches()) > 0 || p.isLearning() {
		return true
	}
	if pool := p.wan.Load(); pool != nil {
		return pool.Joining()
	}
	return p.startsWithoutDatacenters()
}

// startsWithoutDatacenters reports whether this server is configured with retry_join_wan or federation.link, but had no remote
// datacenters saved on disk at startup.
func (p *Pools) startsWithoutDatacenters() bool {
	dials := p.deps.Paths != nil && p.deps.Paths.Links().Dials()
	return (len(p.cfg.WAN.RetryJoin) > 0 || dials) && len(p.saved) == 0 && p.inWAN()
}

// linksReturn is how long a hub datacenter waits, after a restore, for other datacenters to redial their links to it. They retry at
// least every 4 s, so the wait is halved once any remote datacenter is known.
const linksReturn = 20 * time.Second

// awaitsLinks reports whether this datacenter may be a hub that was just restored on empty disks, and is waiting for other
// datacenters to redial their links. A hub cannot discover those datacenters itself: they are reachable only through the hub, and
// only an enrolled hub has a list of them (see awaitedBranches).
func (p *Pools) awaitsLinks() bool {
	age := time.Since(p.created)
	if !p.cfg.AcceptsLinks || !p.inWAN() {
		return false
	}
	if age > linksReturn || (age > linksReturn/2 && len(p.WANDatacenters()) > 1) {
		return false
	}
	return p.self.Restore || p.restoring.Load()
}

// awaitedBranches returns the branches that this site expects after its rebuild, and that are not in the WAN pool yet. A branch that
// was removed from the pool is not awaited.
func (p *Pools) awaitedBranches() []string {
	if p.deps.ExpectedBranches == nil || !p.inWAN() {
		return nil
	}
	expected := p.deps.ExpectedBranches()
	if len(expected) == 0 {
		return nil
	}
	known, pool := p.WANDatacenters(), p.wan.Load()
	return slices.DeleteFunc(expected, func(branch string) bool {
		return slices.Contains(known, branch) || (pool != nil && pool.IsRemoved(branch))
	})
}

// Datacenters returns the known datacenters: the local one first, then the rest by distance.
func (p *Pools) Datacenters() []string {
	if p.self.Server {
		return p.serverDatacenters()
	}
	if names := p.known.list(); len(names) > 0 {
		return names
	}
	return append([]string{p.self.Datacenter}, p.views.Mirrored()...)
}

// serverDatacenters returns the datacenters of the WAN pool, then the followed Consul datacenters.
func (p *Pools) serverDatacenters() []string { return p.deps.Followed(p.WANDatacenters()) }

// WANDatacenters returns the datacenters of the WAN pool.
func (p *Pools) WANDatacenters() []string {
	if pool := p.wan.Load(); pool != nil {
		return pool.DatacenterNames()
	}
	return append([]string{p.self.Datacenter}, p.saved...)
}

// CurrentDatacenters returns a function like Datacenters. On a client agent whose servers have a leader, the function first
// refreshes the list if it is older than a second. This keeps a DNS name that spans all datacenters from missing a newly joined
// datacenter.
func (p *Pools) CurrentDatacenters(hasLeader func() bool) func() []string {
	return func() []string {
		if !p.self.Server && hasLeader() && p.known.due() {
			ctx, cancel := context.WithTimeout(context.Background(), datacentersQuick)
			defer cancel()
			_ = p.known.ask(ctx, p) // on error, use the cached list
		}
		return p.Datacenters()
	}
}

// DatacenterRemoved drops dc from the cached list after a server has reported its removal, without waiting for datacentersExpiry.
func (p *Pools) DatacenterRemoved(dc string) {
	a := &p.known
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.seen, dc)
	a.names = slices.DeleteFunc(a.names, func(name string) bool { return name == dc })
}
