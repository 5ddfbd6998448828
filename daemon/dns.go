package daemon

import (
	"context"

	"consul.internal/dnsserver"
	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/browse"
	"consul.internal/dnsserver/distances"
	"consul.internal/dnsserver/prepared"
	"consul.internal/dnsserver/recurse"
	"consul.internal/dnsserver/transfer"
	"consul.internal/internal/version"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/steer"
	"consul.internal/view"
	"consul.internal/view/resolve"
	"go.uber.org/zap"
)

// dnsDeps returns the dependencies of the DNS server. It starts goroutines that refresh their caches until ctx is done.
func (d *Daemon) dnsDeps(ctx context.Context) dnsserver.Deps {
	near := distances.New(d.caller, d.pools.Coordinate, d.tokens.DNS)
	d.wg.Go(func() { near.Run(ctx) })
	deps := dnsserver.Deps{
		Source: d.views.all, Lookups: d.lookups, Logger: d.log.Named("dns"),
		Metrics: d.opts.Metrics, Datacenters: d.pools.CurrentRoster(d.hasLeader()),
		Near: near.ByNode, Clock: d.opts.Clock, Sockets: d.opts.Sockets, Loaded: d.views.loaded,
		Services: browse.New(d.caller, d.tokens.DNS).List, TLS: d.tls.HTTPS.Server("dot"), Transfer: d.transfers,
		Identity: d.settings.Node.Name, Version: "consul " + version.Version, Caller: d.caller, Audit: d.audit,
		PackedBytes: d.plan.PackedAnswers,
	}
	queries := &prepared.Pushed{
		Datacenter: d.settings.Node.Datacenter, Views: d.views.all, Datacenters: deps.Datacenters, AtServers: d.views.queries,
	}
	deps.Execute = queries.Execute
	preloader := resolve.NewPreloader(d.views.all, resolve.Name{
		Client: steer.Client{Datacenter: d.settings.Node.Datacenter}, Datacenters: deps.Datacenters,
	})
	d.wg.Go(func() { preloader.Run(ctx) })
	deps.Virtual = preloader.Want
	deps.Agent = authdns.Agent{Node: d.settings.Node.Name, ID: d.nodeID}
	if l := d.settings.Node.Locality; l != nil {
		deps.Agent.Locality = *l
	}
	if d.opts.Network != nil {
		deps.Network, deps.Dial = d.opts.Network, d.opts.Network.DialContext
	}
	if d.views.names != nil {
		deps.Far = d.views.names.Far
	}
	if d.guard != nil {
		deps.Hides = d.guard.HidesService
	}
	return deps
}

// openDNS opens the DNS ports. The agent may be its own machine's resolver, so openDNS must run before anything that resolves host
// names, such as health checks and retry_join.
func (d *Daemon) openDNS(ctx context.Context) error {
	cfg := d.settings.DNS
	if len(cfg.Addrs) == 0 {
		_, err := d.opts.Sockets.Retain()
		return err
	}
	var err error
	d.dns, err = dnsserver.New(cfg, d.dnsDeps(ctx))
	if err != nil {
		return err
	}
	if err := d.dns.Open(ctx); err != nil {
		return err
	}
	d.onClose("DNS server", d.dns.Close)
	d.openedDNS.Store(d.dns)
	d.trackReadiness(ctx)
	d.publishZones(ctx)
	for _, a := range d.dns.TLSAddrs() {
		d.log.Info("Started DNS server", zap.Stringer("address", a), zap.String("network", "tls"))
	}
	for _, a := range d.dns.Addrs() {
		d.log.Info("Started DNS server", zap.Stringer("address", a), zap.String("network", "tcp and udp"))
	}
	return nil
}

// Alive returns an error if the agent's DNS server hangs. It must be called after Open.
func (d *Daemon) Alive(ctx context.Context) error {
	if d.dns == nil {
		return nil
	}
	return d.dns.Alive(ctx)
}

// deadRecursors returns the addresses of the recursors that are marked as down. Other servers may call it while this server is starting.
func (d *Daemon) deadRecursors(ctx context.Context) (addresses []string) {
	if s := d.openedDNS.Load(); s != nil {
		for _, u := range dnsserver.NewDirect(s).Upstreams(ctx) {
			if u.Recursor && u.Health == recurse.Down {
				addresses = append(addresses, u.Address.String())
			}
		}
	}
	return addresses
}

// flushDNS removes name and its subdomains from the cache of upstream DNS answers.
func (d *Daemon) flushDNS(name string) (removed int) {
	if d.dns == nil {
		return 0
	}
	removed = d.dns.Flush(name)
	d.log.Info("Flushed the cache of outside DNS names", zap.String("name", name), zap.Int("removed", removed))
	return removed
}

// openTransfers creates the zone transfer server, which stays idle until it is configured.
func (d *Daemon) openTransfers() (err error) {
	d.transfers, err = transfer.New(transfer.Deps{
		Logger:   d.log.Named("dns"),
		Snapshot: func() []changefeed.Change { return d.store.State().AllChanges() },
		Ready:    d.store.Ready, Index: d.views.dir.Index, Guarded: d.settings.ACL.Enabled,
		Zones: view.NewLocal(d.settings.Node.Datacenter, d.views.dir), Datacenters: d.pools.Datacenters,
		Key: func(name string) *dnszone.TSIGKey { return d.store.State().TSIGKey(name) },
	})
	if err == nil {
		d.store.RunLeader(d.transfers.Lead)
		d.onClose("zone transfers", d.transfers.Close)
	}
	return err
}
