package pools

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/model/roster"
	"consul.internal/rpc"
)

// knownDatacenters caches the datacenter list on a client agent. Clients are not in the WAN pool,
// so they fetch the list from their servers.
type knownDatacenters struct {
	mu      sync.Mutex
	list    roster.List          // zero until the first reply
	seen    map[string]time.Time // when each datacenter was last reported
	asked   time.Time            // time of the last reply; zero if that reply is outdated
	tried   time.Time            // time of the last refresh for a DNS query
	primary string               // the primary datacenter named in the last reply
	trusted map[string]bool      // the datacenters that a server has called no branch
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
	a.seen, a.trusted, a.busy = map[string]time.Time{}, map[string]bool{}, make(chan struct{}, 1)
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
	out, err := rpc.Call(cpu.Exempt(ctx), p.router, rpc.CatalogDatacenters, &rpc.DatacentersRequest{})
	if err != nil {
		return err
	}
	now := time.Now()
	a.mu.Lock()
	if a.list.Known == nil { // first reply: start the expiry of the datacenters whose names were loaded from disk
		for _, dc := range p.views.Mirrored() {
			a.seen[dc] = now
		}
	}
	a.asked, a.primary = now, out.Primary
	for _, dc := range out.Datacenters {
		a.seen[dc] = now
		a.trusted[dc] = slices.Contains(out.Trusted, dc)
	}
	for dc, at := range a.seen {
		if now.Sub(at) > datacentersExpiry {
			delete(a.seen, dc)
			delete(a.trusted, dc)
		}
	}
	known, reported := slices.Sorted(maps.Keys(a.seen)), out.List()
	a.list = roster.Facts{
		Own: p.self.Datacenter, Pool: reported.Known, Saved: known, Enrolled: reported.Missing, Waits: roster.Waits{Servers: reported.Partial},
	}.List()
	if p.deps.SaveOrder != nil {
		p.deps.SaveOrder(a.list.Known[1:])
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

// current returns the list from the last reply. Until there is one, the datacenters of the saved names are all that the agent knows.
func (a *knownDatacenters) current(p *Pools) roster.List {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.list.Known == nil {
		saved := p.views.Mirrored()
		ordered := slices.DeleteFunc(slices.Clone(p.deps.Order()), func(dc string) bool { return !slices.Contains(saved, dc) })
		return roster.Facts{Own: p.self.Datacenter, Pool: ordered, Saved: saved, Waits: roster.Waits{Servers: true}}.List()
	}
	return a.list
}

// ServersTrust reports whether a client agent's servers have said that a datacenter is no branch. It waits for their first reply.
func (p *Pools) ServersTrust(ctx context.Context, datacenter string) (bool, error) {
	a := &p.known
	a.mu.Lock()
	trusted, heard := a.trusted[datacenter], a.list.Known != nil
	a.mu.Unlock()
	if heard {
		return trusted, nil
	}
	ctx, cancel := context.WithTimeout(ctx, datacentersTimeout)
	defer cancel()
	err := a.ask(ctx, p)
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.trusted[datacenter], err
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

// DatacenterRemoved drops dc from the cached list after a server has reported its removal, without waiting for datacentersExpiry.
// The site may still be enrolled, so it counts as missing until the next reply.
func (p *Pools) DatacenterRemoved(dc string) {
	a := &p.known
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.seen, dc)
	delete(a.trusted, dc)
	if i := slices.Index(a.list.Known, dc); i >= 0 {
		a.list.Known, a.list.Missing = slices.Delete(slices.Clone(a.list.Known), i, i+1), append(slices.Clip(a.list.Missing), dc)
		a.asked, a.tried = time.Time{}, time.Time{}
	}
}
