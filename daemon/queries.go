package daemon

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"time"

	"consul.internal/dnsserver/prepared"
	"consul.internal/dnsserver/zone"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/steer"
)

// followWait is the wait time of the blocking query that watches a prepared query's result. An
// unused watch stops when this time elapses.
const followWait = 30 * time.Second

// openQueries creates the cache of prepared queries for DNS and loads its saved
// results.
func (v *views) openQueries(ctx context.Context, d *Daemon) error {
	cfg := prepared.DefaultConfig()
	cfg.Source = queries{d}.source
	if v.names != nil {
		cfg.AwaitsRestore = v.names.AwaitsRestore
	}
	v.queries = prepared.New(cfg, queries{d}.fetch)
	d.onClose("prepared queries", v.queries.Close)
	if dir := d.viewsDir(); dir != "" {
		return v.queries.Open(ctx, filepath.Join(dir, "queries"), d.tokenOwner(d.tokens.DNS()), d.log.Named("views"))
	}
	return nil
}

// queries executes prepared queries on the servers.
type queries struct{ d *Daemon }

// source returns what the views know of a datacenter and one of its services, without waiting.
func (q queries) source(datacenter, service string) prepared.Source {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	views := &q.d.views
	st, err := views.source.State(ctx, datacenter)
	remote := datacenter != "" && !catalog.EqualFold(datacenter, q.d.settings.Node.Datacenter)
	s := prepared.Source{
		Current: err == nil && !st.Stale, Far: remote || views.far(),
		Local: !remote && q.d.srv != nil && !q.asksPrimary(), Version: st.Session,
	}
	if service == "" {
		return s
	}
	if svc, _, _ := views.source.Service(ctx, datacenter, service); svc != nil {
		s.Version += svc.Index
	}
	return s
}

// asksPrimary reports whether this datacenter may have to ask the primary for a token.
func (q queries) asksPrimary() bool {
	s := q.d.settings
	return s.ACL.Enabled && s.Node.PrimaryDatacenter != s.Node.Datacenter
}

// fetch executes a prepared query for DNS. Any server that has a leader may answer. If the view of the
// datacenter is stale, so may the others, since an old answer is better than none.
func (q queries) fetch(ctx context.Context, ask zone.PreparedQuery, after uint64) (prepared.Answer, error) {
	if catalog.EqualFold(ask.Datacenter, q.d.settings.Node.Datacenter) {
		ask.Datacenter = ""
	}
	in := &rpc.QueryExecuteRequest{
		ReadOptions: rpc.ReadOptions{
			Target:      rpc.Target{Datacenter: ask.Datacenter, Token: q.d.tokens.DNS()},
			Consistency: rpc.Stale, MinIndex: after, MaxWait: followWait,
		},
		Query:  ask.Name,
		Origin: rpc.QueryOrigin{Node: q.d.settings.Node.Name},
		Brief:  true, NoFailover: ask.NoFailover,
	}
	if q.source(ask.Datacenter, "").Current {
		in.MaxStale = steer.StaleAfter
	}
	if ask.Client.IsValid() {
		in.Origin.IP = ask.Client.String()
	}
	out, err := rpc.Call(ctx, q.d.caller, rpc.QueryExecute, in)
	if errors.Is(err, fault.NoRoute) {
		// Tell a datacenter that does not exist from one that cannot be reached now.
		if _, unknown := q.d.views.source.State(ctx, ask.Datacenter); errors.Is(unknown, fault.NotFound) {
			err = unknown
		}
	}
	if errors.Is(err, fault.Denied) {
		// Avoid NXDOMAIN, which would hide a bad token from the operator.
		err = fault.Newf(fault.Unavailable, "prepared query %q: %w: %s", ask.Name, prepared.ErrRefused, err)
	}
	if err != nil {
		return prepared.Answer{}, err
	}
	// Locally computed results are not worth caching.
	elsewhere := q.d.srv == nil || ask.Datacenter != ""
	stale := out.Stale || out.LastContact > steer.StaleAfter
	a := prepared.Answer{
		Result: zone.Result{Service: out.Service, Datacenter: out.Datacenter, Instances: out.Instances, Stale: stale, Reasons: out.Reasons},
		Index:  out.Index, Sorted: out.Sorted, Lasts: elsewhere && !out.Varies && out.Failovers == 0 && !stale,
		NeedsFailover: out.NeedsFailover, Confirmed: time.Now().Add(-cmp.Or(out.DataAge, out.LastContact)), Unknown: out.Unknown,
	}
	if names := q.d.views.names; names != nil {
		a.Cluster = names.Cluster()
	}
	a.TTL, a.HasTTL = out.DNS.Duration()
	return a, nil
}
