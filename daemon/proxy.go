package daemon

import (
	"context"
	"sync"

	"consul.internal/mesh/proxy"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/intention"
	"consul.internal/view"
)

// builtinProxy holds the mesh proxy that runs in the agent's process.
type builtinProxy struct {
	proxy    *proxy.Proxy // nil unless connect.builtin_proxy is set
	draining sync.Once
}

// openProxy starts the built-in proxy, before the agent loads its services.
func (d *Daemon) openProxy(ctx context.Context) error {
	s := d.settings
	if s.Connect.Proxy == nil {
		return nil
	}
	source := &proxy.AgentSource{
		Names: d.views.all, Leaves: d.leaves, Caller: d.caller, Node: s.Node.Name,
		Datacenters: func() []string { return append(d.views.all.Mirrored(), d.pools.Datacenters()...) },
		Default: func() intention.Default {
			return intention.Default{Policy: s.Operations.DefaultIntention,
				ACLAllow: d.latest.Load().HTTP.DefaultAllow()}
		},
	}
	cfg := *s.Connect.Proxy
	cfg.Node, cfg.NodeID, cfg.Locality = s.Node.Name, d.nodeID, s.Node.Locality
	d.proxy = proxy.New(cfg, proxy.Deps{
		Datacenters: d.pools.CurrentDatacenters(d.hasLeader()), Joining: d.pools.Joining,
		Source: source, Owner: source.Owner, Log: d.log.Named("proxy"), Metrics: d.opts.Metrics,
	})
	d.views.all.OnChange(func(_ string, changed view.Subject) {
		if changed.Kind == view.KindPolicy {
			d.proxy.PolicyChanged()
		}
	})
	d.local.UseProxy(d.proxy)
	d.onClose("proxy", d.proxy.Close)
	return d.proxy.Open(ctx)
}

// drainProxy waits up to leave_drain_time for the proxy's connections to finish. The drain runs
// only once; concurrent callers wait for it.
func (d *Daemon) drainProxy(ctx context.Context) {
	if d.proxy == nil {
		return
	}
	d.draining.Do(func() {
		ctx, cancel := context.WithTimeout(ctx, d.settings.Leaving.DrainTime)
		defer cancel()
		d.proxy.Drain(ctx)
	})
}

// addDefaultIntention sets this server's default_intention_policy on the mesh-wide policy in b,
// before b is pushed to subscribers.
func (d *Daemon) addDefaultIntention(b changefeed.Batch) {
	for _, c := range b.Changes {
		if doc := c.Document; doc != nil && doc.Policy != nil && doc.Policy.Service == catalog.AllServices {
			doc.Policy.DefaultIntention = d.settings.Operations.DefaultIntention
		}
	}
}
