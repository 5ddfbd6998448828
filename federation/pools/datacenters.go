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
	joining bool                 // as in the last reply
	primary string               // as in the last reply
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
	// datacentersQuick is how long a DNS query waits for a newer list when it has one.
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
	if a.asked.IsZero() { // datacenters with saved names expire like the others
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

// due reports whether the list is no longer fresh and no refresh has been tried for as long. The caller then tries one.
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

// Primary returns the primary datacenter that a client agent's servers have named, or "" if there was no promotion.
func (p *Pools) Primary() string {
	p.known.mu.Lock()
	defer p.known.mu.Unlock()
	return p.known.primary
}

// RefreshDatacenters makes a client agent ask its servers for the datacenters and the primary, unless it has just done so.
func (p *Pools) RefreshDatacenters(ctx context.Context) {
	if !p.self.Server {
		ctx, cancel := context.WithTimeout(ctx, datacentersTimeout)
		defer cancel()
		_ = p.known.ask(ctx, p) // the former reply is the next best
	}
}

// certain returns an error in place of "not known" while the list of datacenters may be incomplete.
func (p *Pools) certain(known bool) (bool, error) {
	if !known && p.Joining() {
		return false, view.ErrJoining
	}
	return known, nil
}

// Joining reports whether the servers have retry_join_wan or federation.link, but know no remote datacenter yet. A restored
// hub and a new server may still lack some.
func (p *Pools) Joining() bool {
	if !p.self.Server {
		p.known.mu.Lock()
		defer p.known.mu.Unlock()
		return p.known.joining
	}
	if p.awaitsLinks() || p.isLearning() {
		return true
	}
	if pool := p.wan.Load(); pool != nil {
		return pool.Joining()
	}
	return p.startsWithoutDatacenters()
}

// startsWithoutDatacenters reports whether this server has retry_join_wan or federation.link, and no remote datacenter on its disk.
func (p *Pools) startsWithoutDatacenters() bool {
	dials := p.deps.Paths != nil && p.deps.Paths.Links().Dials()
	return (len(p.cfg.WAN.RetryJoin) > 0 || dials) && len(p.saved) == 0 && p.inWAN()
}

// linksReturn is how long the sites of a hub may take to dial it again. They try every 4 s at least, so half of that time is
// enough once the hub has reached any datacenter.
const linksReturn = 20 * time.Second

// awaitsLinks reports whether this server may be of a hub that has just been restored on empty disks. Nothing in its files
// or its backup names the sites, and other datacenters reach them only through it.
func (p *Pools) awaitsLinks() bool {
	age := time.Since(p.created)
	if !p.cfg.AcceptsLinks || !p.inWAN() || age > linksReturn || age > linksReturn/2 && len(p.WANDatacenters()) > 1 {
		return false
	}
	return p.self.Restore || p.restoring.Load()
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

// serverDatacenters returns the datacenters of the WAN pool, then the followed ones.
func (p *Pools) serverDatacenters() []string { return p.deps.Followed(p.WANDatacenters()) }

// WANDatacenters returns the datacenters of the WAN pool.
func (p *Pools) WANDatacenters() []string {
	if pool := p.wan.Load(); pool != nil {
		return pool.DatacenterNames()
	}
	return append([]string{p.self.Datacenter}, p.saved...)
}

// CurrentDatacenters returns a function like Datacenters. On a client agent whose servers have a leader, the function first
// refreshes a list that is older than a second. A name that covers all datacenters must not miss one that has just joined.
func (p *Pools) CurrentDatacenters(hasLeader func() bool) func() []string {
	return func() []string {
		if !p.self.Server && hasLeader() && p.known.due() {
			ctx, cancel := context.WithTimeout(context.Background(), datacentersQuick)
			defer cancel()
			_ = p.known.ask(ctx, p) // the former list is the next best
		}
		return p.Datacenters()
	}
}

// DatacenterRemoved drops a datacenter that a server has called removed, without waiting for datacentersExpiry.
func (p *Pools) DatacenterRemoved(dc string) {
	a := &p.known
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.seen, dc)
	a.names = slices.DeleteFunc(a.names, func(name string) bool { return name == dc })
}
