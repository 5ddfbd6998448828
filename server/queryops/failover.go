package queryops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/view"
	"consul.internal/view/resolve"
)

const (
	// failoverTimeout bounds the requests to other datacenters if the client sets no deadline. It
	// allows for several attempts with an intercontinental round trip each.
	failoverTimeout = 3 * time.Second
	// failoverShare is the fraction of the client's remaining time that failover may use, so that
	// the answer still arrives before the deadline.
	failoverShare = 0.9
)

// failOver tries the query's failover datacenters if there are no local instances, or only drained ones. It adds those datacenters
// to found. It returns an error if no instance is found and a datacenter could not be asked.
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
	lost := func(dc string) bool {
		st, _ := s.Names.State(ctx, dc) // st.Lost is valid even after an error
		return st.Lost
	}
	lookups := resolve.Failover(ctx, &q.Service.Failover, s.Config.Datacenter, s.Roster, lost, func(ctx context.Context, dc string) steer.Target {
		t := s.targetAt(ctx, dc, q, in)
		t.Datacenter, t.Service = dc, q.Service.Service
		return t
	})
	ctx, release := deadline.WithShare(ctx, failoverShare)
	defer release()
	ctx, cancel := rpc.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	c := steer.Collect(ctx, steer.Policy{}, home, lookups)
	found.AddFailover(&c)
	describeFailover(&c, out)
	for _, t := range q.Service.Failover.Targets { // a cluster peer counts as a failover target that did not answer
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

// describeFailover writes the failover result c into the reply. If no instance was found, the reply names the last datacenter that
// answered.
func describeFailover(c *steer.Choice, out *rpc.QueryExecuteReply) {
	out.Stale, out.Reasons, out.Failovers = c.Stale, c.Reasons(), len(c.Targets)-1
	if c.Stale {
		out.Consistency = rpc.Stale
	}
	if len(c.Used) > 0 {
		used := c.Used[0]
		out.Datacenter, out.Instances, out.DataAge, out.Remote = used.Datacenter, used.Instances, used.Age, used.Position
		// n is 0 if the query fell back to drained local instances. In that case, leave Failovers at the number of all targets: a
		// count of 0 would make agents watch the result as if it were purely local.
		if n := slices.IndexFunc(c.Targets, func(t steer.Target) bool { return t.Datacenter == used.Datacenter }); n > 0 {
			out.Failovers, out.Sorted = n, false
		}
		return
	}
	for _, t := range c.Targets {
		if t.State == steer.Unknown {
			out.Unknown = append(out.Unknown, t.Datacenter)
		} else {
			out.Datacenter, out.Remote = t.Datacenter, t.Position
		}
	}
}

// targetAt returns a query's instances in a remote datacenter. It uses this server's in-memory view if the view has all that the
// request needs, or if contact with the datacenter is lost. Otherwise it calls the datacenter, and also subscribes the view to the
// service as a fallback for outages.
func (s *Ops) targetAt(ctx context.Context, dc string, q *query.Query, in *rpc.QueryExecuteRequest) steer.Target {
	st, err := s.Names.State(ctx, dc)
	if errors.Is(err, fault.NotFound) {
		return s.targetByCall(ctx, dc, q, in, st)
	}
	whole := s.viewSuffices(ctx, dc, in.Token)
	noContact := st.Stale && (st.Lost || err == nil)
	plain := in.Brief && !q.Service.Connect && !in.Connect
	if noContact || (whole && plain) {
		return s.targetInView(ctx, dc, q, in, whole)
	}
	var remembered steer.Target
	var wg sync.WaitGroup
	viewing, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() { remembered = s.targetInView(viewing, dc, q, in, whole) })
	t := s.targetByCall(ctx, dc, q, in, st)
	silent := t.State == steer.Unknown && !errors.Is(t.Err, fault.Denied) // never fall back to the view after a denial
	if !silent {
		cancel()
	}
	wg.Wait()
	if silent && remembered.State != steer.Unknown {
		return remembered
	}
	return t
}

// viewSuffices reports whether this server's view of dc contains exactly the names that token may read in dc.
func (s *Ops) viewSuffices(ctx context.Context, dc, token string) bool {
	own := s.Names.Token()
	if !s.Config.ACL.Enabled || token == own {
		return true
	}
	same, _ := s.MayShare(ctx, dc, own, token) // on error, call the datacenter instead
	return same
}

// targetInView answers a query from this server's view of a remote datacenter. whole says that the view holds exactly what the
// token may read; see viewSuffices. If whole is false, the instances are filtered by the token's rules, and an empty result counts
// as unknown.
func (s *Ops) targetInView(ctx context.Context, dc string, q *query.Query, in *rpc.QueryExecuteRequest, whole bool) steer.Target {
	lookUp := s.Names.Service
	if q.Service.Connect || in.Connect {
		lookUp = s.Names.Endpoints
	}
	svc, st, err := lookUp(ctx, dc, catalog.Fold(q.Service.Service))
	there := svc.Registered(dc)
	there.Policy = nil // that of the query's own datacenter applies
	site := there.Select(&q.Service, time.Now(), false).Sites[0]
	if !whole {
		if site.Instances, _ = s.ReadableIn(ctx, dc, in.Token, site.Instances); len(site.Instances) == 0 {
			// an error also yields no instances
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
		opts.MaxStale = cmp.Or(opts.MaxStale, steer.StaleAfter) // the view is current, so some server in dc has a leader
	}
	out, err := rpc.Call(ctx, s.Remote, rpc.QueryExecuteRemote,
		&rpc.QueryRemoteRequest{ReadOptions: opts, Query: q, Limit: in.Limit, Connect: in.Connect, Brief: in.Brief})
	if errors.Is(err, fault.Denied) {
		return steer.Target{State: steer.Unknown, Err: err, Lost: st.Lost} // dc may have instances that this token cannot read
	}
	if err != nil {
		return st.Target(err)
	}
	st.Age = out.LastContact
	st.Stale = out.Stale || out.LastContact > steer.StaleAfter
	t := st.Target(nil)
	t.Position = out.Applied
	site := steer.Site{Instances: out.Instances}
	if out.Candidates != nil && len(out.Candidates.Sites) > 0 {
		site = out.Candidates.Sites[0]
	}
	site.Fill(&t, time.Now())
	return t
}
