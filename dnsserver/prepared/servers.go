package prepared

import (
	"cmp"
	"context"
	"errors"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/view"
)

// watchWait is the wait time of the blocking query that watches a prepared query's result. An
// unused watch stops when this time elapses.
const watchWait = 30 * time.Second

// Servers executes prepared queries on the servers. It uses the agent's views to decide whether the results are current.
type Servers struct {
	Datacenter, Node string // of this agent
	Caller           rpc.Caller
	Token            func() string // returns the DNS token
	Views            authdns.Source
	Mirror           *view.Mirror   // the local datacenter's names on a client agent; nil on a server
	Clock            boottime.Clock // nil means the system clock
	AsksPrimary      func() bool    // reports whether resolving a token may need a call to the primary datacenter
	Bytes            int            // memory for the results; 0 keeps the default

	cache *Cache
}

// NewCache returns a Cache that gets its results from q.
func (q *Servers) NewCache() *Cache {
	cfg := DefaultConfig()
	cfg.Source, cfg.Clock = q.source, q.Clock
	if q.Bytes > 0 {
		cfg.Instances = min(cfg.Instances, q.Bytes>>10)
	}
	if q.Mirror != nil {
		cfg.AwaitsRestore = q.Mirror.AwaitsRestore
	}
	q.cache = New(cfg, q.fetch)
	return q.cache
}

// source returns the state of a datacenter and one of its services according to the views. It does not block.
func (q *Servers) source(datacenter, service string) Source {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	st, err := q.Views.State(ctx, datacenter)
	remote := datacenter != "" && !catalog.EqualFold(datacenter, q.Datacenter)
	s := Source{
		Current: err == nil && !st.Stale, Far: remote || (q.Mirror != nil && q.Mirror.Far()),
		Local:   !remote && q.Mirror == nil && !q.AsksPrimary(),
		Session: st.Session, Version: st.Session, Age: st.Age,
	}
	if service == "" {
		return s
	}
	svc, own, _ := q.Views.Service(ctx, datacenter, service)
	s.Vanished, s.Cluster, s.Age = own.Vanished, own.Cluster, max(st.Age, own.Age)
	if svc != nil {
		s.Version, s.Index = s.Version+svc.Index, svc.Index
		s.Current = s.Current && !own.Stale // svc.Index may miss changes until the new session has confirmed it
	}
	return s
}

// fetch executes a prepared query for DNS. Any server that has a leader may answer. If the view of the datacenter is stale, servers
// without a leader may answer too, since an old answer is better than none.
func (q *Servers) fetch(ctx context.Context, ask authdns.PreparedQuery, after uint64) (Answer, error) {
	floor := q.cache.floor(key{ask.Datacenter, ask.Name})
	spelled := ask.Datacenter // naming a datacenter explicitly makes the servers ignore a drain of that whole datacenter
	if catalog.EqualFold(ask.Datacenter, q.Datacenter) {
		ask.Datacenter, spelled = "", q.Datacenter
	}
	in := &rpc.QueryExecuteRequest{
		ReadOptions: rpc.ReadOptions{
			Target:      rpc.Target{Datacenter: spelled, Token: q.Token()},
			Consistency: rpc.Stale, MinIndex: after, MaxWait: watchWait,
		},
		Query:  ask.Name,
		Origin: rpc.QueryOrigin{Node: q.Node},
		Brief:  true, NoFailover: ask.NoFailover, Steers: true,
	}
	if q.source(ask.Datacenter, "").Current {
		in.MaxStale, in.Floor = steer.StaleAfter, floor
	}
	if ask.Client.IsValid() {
		in.Origin.IP = ask.Client.String()
	}
	out, err := rpc.Call(ctx, q.Caller, rpc.QueryExecute, in)
	// A blocking query can outlive the secret with which it began. The refusal of that secret says nothing about the present one.
	for errors.Is(err, fault.Denied) && in.Token != q.Token() {
		in = new(*in)
		in.Token = q.Token()
		out, err = rpc.Call(ctx, q.Caller, rpc.QueryExecute, in)
	}
	if errors.Is(err, fault.NoRoute) {
		// Distinguish a nonexistent datacenter from one that is currently unreachable.
		if _, unknown := q.Views.State(ctx, ask.Datacenter); errors.Is(unknown, fault.NotFound) {
			err = unknown
		}
	}
	if errors.Is(err, fault.Denied) {
		// Avoid NXDOMAIN, which would hide a bad token from the operator.
		err = fault.Newf(fault.Unavailable, "prepared query %q: %w: %s", ask.Name, ErrRefused, err)
	}
	if err != nil {
		return Answer{}, err
	}
	// Locally computed results are not worth caching.
	elsewhere := q.Mirror != nil || ask.Datacenter != ""
	stale := out.Stale || out.LastContact > steer.StaleAfter
	a := Answer{
		Result: authdns.Result{Service: out.Service, Datacenter: out.Datacenter, Instances: out.Instances, Stale: stale, Reasons: out.Reasons},
		Index:  out.Index, Sorted: out.Sorted, Lasts: elsewhere && !out.Varies && out.Failovers == 0 && !stale,
		NeedsFailover: out.NeedsFailover, Confirmed: q.Clock.Now().Add(-cmp.Or(out.DataAge, out.LastContact)), Unknown: out.Unknown,
	}
	if q.Mirror != nil {
		a.Cluster = q.Mirror.Cluster()
	}
	a.Candidates, a.Lagging = out.Candidates, out.Failovers == 0 && out.LastContact > steer.StaleAfter
	a.Parent, a.Applied, a.Remote, a.Leads = out.Parent, out.Applied, out.Remote, out.Leads
	a.Executed = out.Executed
	a.TTL, a.HasTTL = out.DNS.Duration()
	if elsewhere {
		a = a.compacted()
	}
	return a, nil
}
