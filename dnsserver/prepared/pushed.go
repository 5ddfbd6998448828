package prepared

import (
	"context"
	"errors"
	"slices"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/lookups"
	"consul.internal/model/query"
	"consul.internal/model/roster"
	"consul.internal/steer"
	"consul.internal/view"
	"consul.internal/view/datacenters"
)

// Pushed executes the prepared queries whose definitions the servers have pushed, and leaves the others to the servers. It keeps no
// result and has no timer, so such a query is as current as its service.
type Pushed struct {
	Datacenter  string // of this agent
	Views       *datacenters.Views
	Datacenters roster.Source
	AtServers   *Cache

	regexps query.Regexps
}

var errAtServers = errors.New("a server must execute the query")

// Execute is an authdns.Execute.
func (p *Pushed) Execute(ctx context.Context, ask authdns.PreparedQuery) (authdns.Result, error) {
	began := time.Now()
	res, err := p.execute(ctx, ask)
	if err == nil || errors.Is(err, fault.NotFound) {
		p.AtServers.release(key{ask.Datacenter, ask.Name})
		return res, err
	}
	// After a failure, a server may still have the result, or the cache a last known one. But the DNS query waits only once.
	if time.Since(began) > p.AtServers.cfg.FetchTimeout/2 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		cancel()
	}
	served, failure := p.AtServers.Execute(ctx, ask)
	if errors.Is(failure, fault.Unavailable) && !errors.Is(err, errAtServers) {
		return res, err
	}
	return served, failure
}

func (p *Pushed) execute(ctx context.Context, ask authdns.PreparedQuery) (res authdns.Result, _ error) {
	list, listed := p.Views.Queries(ctx, ask.Datacenter)
	if list == nil {
		return res, errAtServers
	}
	remote := ask.Datacenter != "" && !catalog.EqualFold(ask.Datacenter, p.Datacenter)
	found, byID := list.Find(ask.Name)
	switch {
	case found == nil && (!remote || listed.Stale): // it may just have been created
		return res, errAtServers
	case found == nil && list.HasBelow(ask.Name):
		return authdns.Result{Datacenter: ask.Datacenter, Parent: true}, nil
	case found == nil:
		return res, fault.Because(fault.UnknownQuery, fault.Newf(fault.NotFound, "Query not found"))
	case found.AtServer, byID && found.Template.Type != "":
		return res, errAtServers
	}
	q := found.Query()
	if q.IsTemplate() {
		var err error
		if q, err = q.Render(query.TemplateInput{Name: ask.Name, Regexps: &p.regexps}); err != nil {
			return res, err
		}
	}
	if needsCoordinates(&q.Service, remote) {
		return res, errAtServers
	}
	execution := p.Views.Query(ctx, &q.Service, ask.Datacenter, p.Datacenters)
	source := execution.Source
	execution.Source = func(ctx context.Context, dc, service string) (*view.Service, view.State, error) {
		if !catalog.EqualFold(dc, execution.Datacenter) && p.Views.Refuses(dc) {
			return nil, view.State{}, view.ErrOtherToken
		}
		return source(ctx, dc, service)
	}
	e := execution.Execute(ctx)
	if slices.ContainsFunc(e.Targets, func(t steer.Target) bool { return view.Refused(t.Err) }) {
		return res, errAtServers // a server calls that datacenter with this agent's token
	}
	res = authdns.Result{Service: q.Service.Service, Datacenter: execution.Datacenter, Stale: listed.Stale || e.Stale}
	res.TTL, res.HasTTL = q.DNS.Duration()
	if len(e.Used) > 0 {
		res.Datacenter, res.Instances = e.Used[0].Datacenter, e.Used[0].Instances
	} else {
		res.Parent = list.HasBelow(ask.Name)
	}
	res.Executed = lookups.Execution{Label: lookups.QueryLabel(q), Varying: q.IsTemplate() && (e.Registered || len(res.Instances) > 0)}
	if e.FailedOver {
		res.Reasons = e.Reasons()
	}
	if e.Candidates.Steered() {
		res.Candidates = &e.Candidates
	}
	return res, e.Err
}

// needsCoordinates reports whether only the servers of a query's datacenter know the distances that decide its result. They have none
// for an agent of another datacenter.
func needsCoordinates(q *query.Service, remote bool) bool {
	if remote {
		return q.Failover.NearestN > 0 || (q.Near != "" && q.Near != query.NearAgent)
	}
	return q.Near != ""
}

// release forgets what the servers have said about a query, because a later answer has come from the views.
func (c *Cache) release(k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if el, ok := c.entries[k]; ok {
		c.drop(el)
	}
	delete(c.denials, k)
}
