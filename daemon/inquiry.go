package daemon

import (
	"context"
	"path/filepath"
	"slices"
	"sync"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/model/inquiry"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/view/resolve"
	"consul.internal/view/saved"
)

// answer is this agent's push.Answerer.
func (d *Daemon) answer(ctx context.Context, q rpc.Question) rpc.Answer {
	if !d.present.Load() || !q.IsValid() {
		return rpc.Answer{Cause: inquiry.Starting}
	}
	ctx, cancel := context.WithTimeout(ctx, rpc.AgentAnswerTime)
	defer cancel()
	out := rpc.Answer{Arrival: make([]arrival.Answer, len(q.Arrival))}
	if q.Lookups != nil {
		if out.Lookups = d.readLookups(q.Lookups); out.Lookups == nil {
			return rpc.Answer{Cause: inquiry.Starting}
		}
	}
	var wg sync.WaitGroup
	for i := range q.Arrival {
		wg.Go(func() { out.Arrival[i] = d.confirm(ctx, &q.Arrival[i]) })
	}
	wg.Wait()
	return out
}

// confirm brings every part that holds instances up to a change, in memory and then on disk. DNS and the steered port read the views.
func (d *Daemon) confirm(ctx context.Context, c *arrival.Change) (a arrival.Answer) {
	v, own := &d.views, d.settings.Node.Datacenter
	a.TTL = authdns.LongestServiceTTL(d.latest.Load().DNS.ServiceTTL, c)
	a.Findings.OnlyPassing = d.latest.Load().DNS.OnlyPassing
	v.drains.Put(*c)
	if d.store != nil {
		a = d.srv.Drains.ConfirmStored(ctx, c, a)
	}
	switch {
	case a.Cause != "":
	case !v.all.Refresh(ctx, c):
		a.Cause = arrival.Behind
	case !d.learnDatacenters(ctx, c.Moves.Datacenters), !v.all.LoadReplacements(ctx, c, d.asClient()):
		a.Cause = arrival.NoTarget
	case !v.queries.Refresh(ctx, c), !d.replies.Refresh(ctx, c):
		a.Cause = arrival.QueryBehind
	case d.proxy != nil && !d.proxy.Refresh(ctx, c), d.feed != nil && !d.feed.Refresh(ctx, own, c):
		a.Cause = arrival.ProxyBehind
	case !v.saved.Sync(ctx), !v.copies.Sync(ctx), !v.queries.Sync(ctx), !v.drains.Sync(ctx):
		a.Cause = arrival.Unsaved
	case c.IsMaintenance() && c.Datacenter == own && catalog.EqualFold(c.Drain.Node(), d.settings.Node.Name) &&
		d.local.HasUnsavedMaintenance():
		a.Cause = arrival.Unsaved
	case d.store != nil:
		a.Findings.Merge(d.srv.Drains.FindKept(ctx, c))
	}
	return a
}

// openConfirmedDrains resumes the care for the drains that this agent has confirmed.
func (d *Daemon) openConfirmedDrains(life context.Context) {
	v, path := &d.views, ""
	if v.saved != nil {
		path = filepath.Join(d.viewsDir(), "drains")
	}
	v.drains = saved.ReadDrains(path, d.log.Named("views"))
	d.wg.Go(func() { v.drains.Run(life) })
	d.wg.Go(func() { v.all.KeepReplacements(life, d.confirmedDrains, d.asClient) })
}

// confirmedDrains returns the drains that this agent has confirmed. Only a server can tell which drains of its datacenter were cancelled.
func (d *Daemon) confirmedDrains() []arrival.Change {
	all := d.views.drains.Active()
	if d.store == nil || len(all) == 0 {
		return all
	}
	_, stored := d.store.State().Drains(nil)
	return slices.DeleteFunc(all, func(c arrival.Change) bool {
		isStored := slices.ContainsFunc(stored, func(s *catalog.Drain) bool { return s.ID == c.Drain.ID })
		return c.Datacenter == d.settings.Node.Datacenter && !isStored
	})
}

// learnDatacenters asks the servers about those datacenters that this agent does not know yet, and reports whether they have answered.
func (d *Daemon) learnDatacenters(ctx context.Context, datacenters []string) bool {
	for _, dc := range datacenters {
		if _, err := d.pools.Decide(ctx, dc); err != nil {
			return false
		}
	}
	return true
}

// asClient describes this agent as the origin of a lookup.
func (d *Daemon) asClient() resolve.Name {
	return resolve.Name{
		Client:      steer.Client{Datacenter: d.settings.Node.Datacenter},
		Datacenters: d.pools.CurrentRoster(d.hasLeader()), OnlyPassing: d.latest.Load().DNS.OnlyPassing,
	}
}

// findMoves is a server.Deps.FindMoves. The views are created after the server.
func (d *Daemon) findMoves(ctx context.Context, c *arrival.Change) arrival.Moves {
	return d.views.all.FindMoves(ctx, c, d.asClient())
}

// askClients is a server.Deps.AskClients. The router is created after the server.
func (d *Daemon) askClients(ctx context.Context, q rpc.Question, to rpc.Audience, got func(string, rpc.Answer)) error {
	return d.router.AskClients(ctx, q, to, got)
}
