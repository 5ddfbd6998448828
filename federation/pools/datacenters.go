package pools

import (
	"context"
	"time"

	"consul.internal/model/roster"
	"consul.internal/wan"
)

// This file collects the facts from which package roster decides whether a datacenter exists.

// Roster returns the agent's list of datacenters, without asking a server.
func (p *Pools) Roster() roster.List {
	if !p.self.Server {
		return p.known.current(p)
	}
	// The waits are read before the pool, because a wait ends when its datacenters have arrived.
	f := roster.Facts{Own: p.self.Datacenter, Waits: roster.Waits{Links: p.awaitsLinks(), Peers: p.isLearning()}, Followed: p.deps.Followed()}
	if pool := p.wan.Load(); pool != nil {
		f.Waits.Join, f.Forgotten, f.Pool = pool.Joining(), pool.Forgotten(), wan.InOrder(pool.DatacenterNames(), p.deps.Order())
	} else {
		f.Waits.Join, f.Saved = p.startsWithoutDatacenters(), p.saved
	}
	if p.deps.Sites != nil {
		f.Enrolled = p.deps.Sites()
	}
	return f.List()
}

// Datacenters returns the known datacenters: the local one first, then the rest by distance.
func (p *Pools) Datacenters() []string { return p.Roster().Known }

// CurrentRoster returns a function like Roster. On a client agent whose servers have a leader, the function first refreshes a list
// that is older than a second. This keeps a DNS name that spans all datacenters from missing a newly joined datacenter.
func (p *Pools) CurrentRoster(hasLeader func() bool) roster.Source {
	return func(ctx context.Context) roster.List {
		if !p.self.Server && ctx.Err() == nil && hasLeader() && p.known.due() {
			ctx, cancel := context.WithTimeout(ctx, datacentersQuick)
			defer cancel()
			_ = p.known.ask(ctx, p) // on error, use the cached list
		}
		return p.Roster()
	}
}

// Decide returns the verdict on a datacenter. A client agent asks its servers, unless it knows the datacenter.
func (p *Pools) Decide(ctx context.Context, dc string) (roster.Verdict, error) {
	verdict := p.Roster().Decide(dc)
	if p.self.Server || verdict == roster.Exists {
		return verdict, nil
	}
	limit := datacentersTimeout
	if verdict == roster.Missing { // failover does not wait for a lost datacenter
		limit = datacentersQuick
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := p.known.ask(ctx, p); err != nil && verdict != roster.Missing {
		return roster.Unknown, err
	}
	return p.Roster().Decide(dc), nil
}

// Estimates returns this server's own estimates of the datacenters' distances, or nil.
func (p *Pools) Estimates() []wan.Datacenter {
	if pool := p.wan.Load(); pool != nil {
		return pool.Datacenters()
	}
	return nil
}

// WANDatacenters returns the datacenters of the WAN pool.
func (p *Pools) WANDatacenters() []string {
	if pool := p.wan.Load(); pool != nil {
		return pool.DatacenterNames()
	}
	return append([]string{p.self.Datacenter}, p.saved...)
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
// the ledger lists only those that were enrolled before the snapshot.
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
