package daemon

import (
	"context"
	"io/fs"
	"time"

	"consul.internal/dnsserver"
	"consul.internal/dnsserver/browse"
	"consul.internal/federation/snapshots"
	"consul.internal/httpapi"
	"consul.internal/httpapi/records"
	"consul.internal/httpapi/steered"
	"consul.internal/internal/audit"
	"consul.internal/internal/metrics"
	"consul.internal/steer"
	"go.uber.org/zap"
)

// httpDrain is how long requests in flight may take when the HTTP server closes.
const httpDrain = 5 * time.Second

func (d *Daemon) httpDeps() httpapi.Deps {
	deps := httpapi.Deps{
		Caller: d.caller, Local: d.local, Proxy: d.reporter, Process: process{d}, Pool: d.pools,
		Snapshots: d.snapshots(), Events: d.pools.Events(), Log: d.log.Named("http"),
		Connect: d.connectDeps(), Tokens: d.tokens, Audit: d.audit, Sources: &d.sources,
		Metrics: d.opts.Metrics, Monitor: d.opts.Monitor, TLS: d.tls.HTTPS.Server("h2", "http/1.1"),
		OwnDNS: records.Own{Token: d.tokens.DNS, WaitIndex: d.waitIndex}, FlushDNS: d.flushDNS, DNSState: d.dnsState,
		Root: d.root, Configuration: d.opts.Configuration, Lookups: d.httpLookups(), CPU: d.opts.CPU, Setup: d.setup.Facts,
		Exposure: d.exposure, Shortages: d.shortages, Memory: d.memory, Registrations: d.local.Conditions,
	}
	if d.keeper != nil {
		deps.Confirm = d.keeper.Confirm
		deps.Enrolment, deps.Finder = d.enrolmentStatus, finder{d.keeper, d.settings.Ports.Server}
	}
	if d.opts.Network != nil {
		deps.Listen = d.opts.Network.Listen
	}
	if d.store != nil {
		deps.GiveWay = d.store.Forks().GiveWay
	}
	if d.backups != nil {
		deps.Backups = d.backups
	}
	shares := steered.Deps{
		Views: d.views.all, Datacenters: d.pools.CurrentRoster(d.hasLeader()), DNSToken: d.tokens.DNS,
		Agent:       steer.Client{Datacenter: d.settings.Node.Datacenter, Node: d.settings.Node.Name},
		ServerNames: browse.New(d.caller, d.tokens.DNS).List, Log: deps.Log,
		MaxFollowed: d.mirrorRole().Limits().Subscriptions / 2, // DNS keeps the other half
	}
	if l := d.settings.Node.Locality; l != nil {
		shares.Agent.Locality = *l
	}
	if d.guard != nil {
		deps.Guard, deps.ReviewTokens, shares.Rights = d.guard, d.guard.Review, d.guard.PrincipalIn
		shares.Trusts = d.trustsDatacenter // branches are enrolled, which needs ACLs
	}
	if d.dns != nil { // avoid a non-nil interface that wraps a nil *Server
		direct := dnsserver.NewDirect(d.dns)
		deps.DNS, shares.DNS = direct, direct
	}
	deps.Steered, deps.Place, deps.FullCopies = steered.New(shares), shares.Agent, d.views.all.FullCopies
	return deps
}

func (d *Daemon) snapshots() *snapshots.Client {
	c := &snapshots.Client{Datacenter: d.settings.Node.Datacenter, NodeID: d.nodeID, Caller: d.caller, Router: d.router, Go: d.wg.Go}
	if d.srv != nil {
		c.Local = d.srv
	}
	return c
}

func (d *Daemon) openHTTP(ctx context.Context) error {
	cfg := d.settings.HTTP
	if !cfg.On() {
		return nil
	}
	var err error
	deps := d.httpDeps()
	d.http, err = httpapi.New(cfg, deps)
	if err != nil {
		return err
	}
	if err := d.http.Open(ctx); err != nil {
		return err
	}
	d.onClose("HTTP server", func() error {
		// Let in-flight requests finish.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), httpDrain)
		defer cancel()
		return d.http.Close(ctx)
	})
	if d.settings.Ports.HTTPSteered > 0 {
		d.wg.Go(func() { deps.Steered.Run(ctx, d.pools.AnnounceSteeredPort) })
	}
	d.saveLocalSecret(ctx, d.http.Addrs())
	for _, l := range d.http.Listeners() {
		d.log.Info("Starting server", zap.Stringer("address", l.Addr()), zap.String("network", l.Addr().Network()), zap.String("protocol", l.Port))
	}
	return nil
}

// openAudit opens the audit log if it is enabled.
func (d *Daemon) openAudit() error {
	a := &d.settings.Audit
	if !a.Enabled {
		return nil
	}
	sinks := make([]audit.Sink, len(a.Sinks))
	for i, s := range a.Sinks {
		sinks[i] = audit.Sink{
			Name: s.Name, Path: s.Path, Mode: fs.FileMode(s.Mode), RotateDuration: s.RotateDuration,
			RotateBytes: s.RotateBytes, RotateMaxFiles: s.RotateMaxFiles,
		}
	}
	deps := audit.Deps{
		Log: d.log.Named("audit"), Accessor: func(context.Context, string) string { return "" },
		Dropped: func(n uint64) { d.opts.Metrics.Counter(metrics.AuditDropped).Add(float64(n)) },
	}
	if d.settings.ACL.Enabled { // d.guard is still nil here, but is set before HTTP opens
		deps.Accessor = func(ctx context.Context, secret string) string {
			if d.root != nil && secret == d.root.Secret {
				return d.root.Rights.Accessor
			}
			return d.guard.Accessor(ctx, secret)
		}
		deps.Name = func(secret string) string {
			if d.root != nil && secret == d.root.Secret { // it is no token, and must not reach a server
				return ""
			}
			if who := d.guard.Known(secret); who != nil {
				return who.Name
			}
			return ""
		}
	}
	var err error
	d.audit, err = audit.Open(sinks, deps)
	if err != nil {
		return err
	}
	d.onClose("audit log", d.audit.Close)
	return nil
}
