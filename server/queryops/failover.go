package queryops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/view"
)

const (
	// failoverTimeout bounds the requests to other datacenters if the client sets no deadline. It
	// allows for several attempts with an intercontinental round trip each.
	failoverTimeout = 3 * time.Second
	// failoverShare is the fraction of the client's remaining time that failover may use, so that
	// the answer still arrives before the deadline.
	failoverShare = 0.9
)

// failOver chooses among the datacenters of the query's failover policy if there are no local instances, or only drained ones.
// It adds them to the candidates. It returns an error if no instance is found and a datacenter could not be asked.
func (s *Ops) failOver(ctx context.Context, q *query.Query, in *rpc.QueryExecuteRequest,
	out *rpc.QueryExecuteReply, found *steer.Candidates) error {
	home := view.State{Stale: out.Stale}.Target(nil)
	home.Datacenter, home.Service = s.Config.Datacenter, q.Service.Service
	found.Sites[0].Fill(&home, time.Now())
	if len(home.Instances) > 0 || !q.Service.Failover.Enabled() {
		return nil
	}
	out.NeedsFailover = in.NoFailover
	if in.NoFailover {
		return nil
	}
	plan := q.Service.Failover.Plan(s.Config.Datacenter, s.Datacenters(), func(dc string) bool {
		st, _ := s.Names.State(ctx, dc) // the verdict is valid in spite of an error
		return st.Lost
	})
	lookups := make([]steer.Lookup, len(plan))
	for i, dc := range plan {
		lookups[i] = func(ctx context.Context) steer.Target {
			t := s.targetAt(ctx, dc, q, in)
			t.Datacenter, t.Service = dc, q.Service.Service
			return t
		}
	}
	if s.Joining() {
		lookups = append(lookups, view.Unlisted)
	}
	limit := failoverTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Duration(float64(time.Until(deadline))*failoverShare))
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c := steer.Collect(ctx, steer.Policy{}, home, lookups)
	found.AddFailover(&c)
	describeFailover(&c, out)
	for _, t := range q.Service.Failover.Targets { // a peer counts as a target that did not answer
		if t.Peer != "" {
			out.Failovers++
		} else if len(out.Instances) > 0 && catalog.EqualFold(t.Datacenter, out.Datacenter) {
			break
		}
	}
	if c.Err != nil && !in.Brief {
		return fault.Newf(fault.NoRoute,
			"No path to datacenter %s: the prepared query has no instance elsewhere: %s", out.Unknown[0], c.Err)
	}
	return nil
}

// describeFailover writes a choice into the reply. Without an instance, the reply names the last
// datacenter that has answered.
func describeFailover(c *steer.Choice, out *rpc.QueryExecuteReply) {
	out.Stale, out.Reasons, out.Failovers = c.Stale, c.Reasons(), len(c.Targets)-1
	if len(c.Used) > 0 {
		used := c.Used[0]
		out.Datacenter, out.Instances, out.DataAge = used.Datacenter, used.Instances, used.Age
		// A fallback to the drained local instances counts all targets, so that agents do not watch it like a local result.
		if n := slices.IndexFunc(c.Targets, func(t steer.Target) bool { return t.Datacenter == used.Datacenter }); n > 0 {
			out.Failovers, out.Sorted = n, false
		}
		if c.Stale {
			out.Consistency = rpc.Stale
		}
		return
	}
	for _, t := range c.Targets {
		if t.State == steer.Unknown {
			out.Unknown = append(out.Unknown, t.Datacenter)
		} else {
			out.Datacenter = t.Datacenter
		}
	}
}

// targetAt returns a query's instances in another datacenter. The view answers if it is all that the
// request needs, or if the datacenter is not current. Otherwise the datacenter is asked, and the view
// learns the service meanwhile, for an outage.
func (s *Ops) targetAt(ctx context.Context, dc string, q *query.Query, in *rpc.QueryExecuteRequest) steer.Target {
	st, err := s.Names.State(ctx, dc)
	if errors.Is(err, fault.NotFound) {
		return s.targetByCall(ctx, dc, q, in, st)
	}
	whole := s.viewSuffices(ctx, dc, in.Token)
	if st.Stale && (st.Lost || err == nil) || whole && in.Brief && !q.Service.Connect && !in.Connect {
		return s.targetInView(ctx, dc, q, in, whole)
	}
	var remembered steer.Target
	var wg sync.WaitGroup
	viewing, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() { remembered = s.targetInView(viewing, dc, q, in, whole) })
	t := s.targetByCall(ctx, dc, q, in, st)
	silent := t.State == steer.Unknown && !errors.Is(t.Err, fault.Denied) // a denied query is not answered from memory either
	if !silent {
		cancel()
	}
	wg.Wait()
	if silent && remembered.State != steer.Unknown {
		return remembered
	}
	return t
}

// viewSuffices reports whether the view of a datacenter has just what a token may read there.
func (s *Ops) viewSuffices(ctx context.Context, dc, token string) bool {
	own := s.Names.Token()
	if !s.Config.ACL.Enabled || token == own {
		return true
	}
	same, _ := s.MayShare(ctx, dc, own, token) // in doubt, the datacenter is asked
	return same
}

// targetInView answers from this server's view of the other datacenter. Unless the view is whole for
// the request's token, the token's rights there filter it, and finding nothing proves nothing.
func (s *Ops) targetInView(ctx context.Context, dc string, q *query.Query, in *rpc.QueryExecuteRequest, whole bool) steer.Target {
	lookUp := s.Names.Service
	if q.Service.Connect || in.Connect {
		lookUp = s.Names.Endpoints
	}
	svc, st, err := lookUp(ctx, dc, catalog.Fold(q.Service.Service))
	var site steer.Site
	if svc != nil {
		site.Instances = selectShuffled(q, svc.Instances)
	}
	if svc != nil && svc.Rules != nil {
		site.Drains = svc.Rules.Drains
	}
	if !whole {
		if site.Instances, _ = s.ReadableIn(ctx, dc, in.Token, site.Instances); len(site.Instances) == 0 { // an error leaves none
			err = fault.Newf(fault.Unavailable, "datacenter %s does not answer, and this server remembers no instance for this token", dc)
		}
	}
	t := st.Target(err)
	site.Fill(&t, time.Now())
	return t
}

// targetByCall executes a query in another datacenter, whose view has the state st.
func (s *Ops) targetByCall(ctx context.Context, dc string, q *query.Query, in *rpc.QueryExecuteRequest, st view.State) steer.Target {
	opts := rpc.ReadOptions{Target: rpc.Target{Datacenter: dc, Token: in.Token}, Consistency: in.Consistency, MaxStale: in.MaxStale}
	if in.Consistency == rpc.Stale && !st.Stale {
		opts.MaxStale = cmp.Or(opts.MaxStale, steer.StaleAfter) // some server there has a leader
	}
	out, err := rpc.Call(ctx, s.Remote, rpc.QueryExecuteRemote,
		&rpc.QueryRemoteRequest{ReadOptions: opts, Query: q, Limit: in.Limit, Connect: in.Connect})
	if errors.Is(err, fault.Denied) {
		return steer.Target{State: steer.Unknown, Err: err, Lost: st.Lost} // it may have instances for another token
	}
	if err != nil {
		return st.Target(err)
	}
	st.Age = out.LastContact
	st.Stale = out.Stale || out.LastContact > steer.StaleAfter
	t := st.Target(nil)
	site := steer.Site{Instances: out.Instances}
	if out.Candidates != nil && len(out.Candidates.Sites) > 0 {
		site = out.Candidates.Sites[0]
	}
	site.Fill(&t, time.Now())
	return t
}
