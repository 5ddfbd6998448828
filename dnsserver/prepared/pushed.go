package prepared

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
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

	mu sync.Mutex
	// last has the definitions that have answered, until a server has. Otherwise a query that passes to the servers right before an
	// outage would have no last known answer.
	last map[key]*query.Query
}

var (
	errAtServers = errors.New("a server must execute the query")
	errUnlisted  = fmt.Errorf("%w, if it exists", errAtServers)
)

// Execute is an authdns.Execute.
func (p *Pushed) Execute(ctx context.Context, ask authdns.PreparedQuery) (res authdns.Result, err error) {
	began, k := time.Now(), key{ask.Datacenter, ask.Name}
	list, listed := p.Views.Queries(ctx, ask.Datacenter)
	q, err := p.find(list, ask)
	var age time.Duration
	switch {
	case err == nil:
		res, age, err = p.execute(ctx, q, ask)
	case errors.Is(err, errUnlisted) && list != nil && !listed.Stale && p.isRemote(ask): // a local one may just have been created
		res.Datacenter, err = ask.Datacenter, nil
		if !list.HasBelow(ask.Name) {
			err = fault.Because(fault.UnknownQuery, fault.Newf(fault.NotFound, "Query not found"))
		}
	}
	if err == nil && (res.Stale || listed.Stale) && p.AtServers.mayBeNewer(k, max(age, listed.Age)) {
		err = errAtServers
	}
	if err == nil || errors.Is(err, fault.NotFound) {
		p.AtServers.release(k)
		p.remember(k, q)
		res.Stale, res.Parent = res.Stale || listed.Stale, len(res.Instances) == 0 && list.HasBelow(ask.Name)
		return res, err
	}
	// After a failure, a server may still have the result, or the cache a last known one. But the DNS query waits only once.
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	if time.Since(began) > p.AtServers.cfg.FetchTimeout/2 {
		cancel()
	}
	served, failure := p.AtServers.executeAfter(waiting, ask, time.Since(began))
	switch last := p.recall(k); {
	case failure == nil, invalidates(failure), errors.Is(err, errUnlisted):
		p.remember(k, nil)
	case !errors.Is(err, errAtServers):
		return res, err
	case served.Service != "": // a server has executed the present definition, which has an unknown target
		p.remember(k, nil)
	case last != nil:
		cancel()
		if res, _, err := p.execute(waiting, last, ask); err == nil {
			res.Stale = true
			return res, nil
		}
	}
	return served, failure
}

// remember sets the definition that has last answered a name. q may be nil.
func (p *Pushed) remember(k key, q *query.Query) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if delete(p.last, k); q == nil {
		return
	}
	if p.last == nil {
		p.last = map[key]*query.Query{}
	}
	for other := range p.last {
		if len(p.last) < p.AtServers.cfg.Names {
			break
		}
		delete(p.last, other)
	}
	p.last[k] = q
}

func (p *Pushed) recall(k key) *query.Query {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last[k]
}

func (p *Pushed) isRemote(ask authdns.PreparedQuery) bool {
	return ask.Datacenter != "" && !catalog.EqualFold(ask.Datacenter, p.Datacenter)
}

// find returns the rendered definition of a query that this agent can execute. list may be nil.
func (p *Pushed) find(list *query.List, ask authdns.PreparedQuery) (q *query.Query, err error) {
	if list == nil {
		return nil, errUnlisted
	}
	found, byID := list.Find(ask.Name)
	switch {
	case found == nil && !list.Withheld:
		return nil, errUnlisted
	case found == nil, found.AtServer, byID && found.Template.Type != "":
		return nil, errAtServers
	}
	if q = found.Query(); q.IsTemplate() {
		q, err = q.Render(query.TemplateInput{Name: ask.Name, Regexps: &p.regexps})
	}
	if err == nil && needsCoordinates(&q.Service, p.isRemote(ask)) {
		return nil, errAtServers
	}
	return q, err
}

// execute also returns the age of the oldest service that it has read.
func (p *Pushed) execute(ctx context.Context, q *query.Query, ask authdns.PreparedQuery) (res authdns.Result, age time.Duration, _ error) {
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
		return res, 0, errAtServers // a server calls that datacenter with this agent's token
	}
	for _, t := range e.Targets {
		age = max(age, t.Age)
	}
	res = authdns.Result{Service: q.Service.Service, Datacenter: execution.Datacenter, Stale: e.Stale}
	res.TTL, res.HasTTL = q.DNS.Duration()
	if len(e.Used) > 0 {
		res.Datacenter, res.Instances = e.Used[0].Datacenter, e.Used[0].Instances
	}
	res.Executed = lookups.Execution{Label: lookups.QueryLabel(q), Varying: q.IsTemplate() && (e.Registered || len(res.Instances) > 0)}
	if e.FailedOver {
		res.Reasons = e.Reasons()
	}
	if e.Candidates.Steered() {
		res.Candidates = &e.Candidates
	}
	return res, age, e.Err
}

// needsCoordinates reports whether only the servers of a query's datacenter know the distances that decide its result. They have none
// for an agent of another datacenter.
func needsCoordinates(q *query.Service, remote bool) bool {
	if remote {
		return q.Failover.NearestN > 0 || (q.Near != "" && q.Near != query.NearAgent)
	}
	return q.Near != ""
}

// mayBeNewer reports whether the cache has a result of a query, which may be empty, and which may be newer than data of the given age.
func (c *Cache) mayBeNewer(k key, age time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	newer := func(confirmed time.Time) bool { // both times are lower bounds, hence the margin
		return confirmed.IsZero() || c.cfg.Clock.Since(confirmed)-steer.StaleAfter <= age
	}
	if e := c.entry(k); e != nil {
		return newer(e.answer.Confirmed) || (!e.viewed.IsZero() && newer(e.viewed))
	}
	tombstone, emptied := c.emptied[k]
	return (emptied && newer(tombstone.Confirmed)) || (c.denials[k] != nil && newer(c.denials[k].asOf))
}

// release forgets what the servers have said about a query, because a later answer has come from the views.
func (c *Cache) release(k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if el, ok := c.entries[k]; ok {
		c.drop(el)
	}
	if _, emptied := c.emptied[k]; emptied {
		delete(c.emptied, k)
		c.markDirty()
	}
	delete(c.denials, k)
	for r := range c.running {
		if r.key == k {
			r.generation = superseded
		}
	}
}
