package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/acl"
	"consul.internal/agent"
	"consul.internal/agent/guard"
	"consul.internal/agent/healthcache"
	"consul.internal/agent/nodeid"
	"consul.internal/agent/tokens"
	"consul.internal/configs"
	"consul.internal/dnsserver"
	"consul.internal/dnsserver/browse"
	"consul.internal/dnsserver/distances"
	"consul.internal/dnsserver/rights"
	"consul.internal/dnsserver/transfer"
	"consul.internal/federation"
	"consul.internal/federation/callmetrics"
	"consul.internal/federation/pools"
	"consul.internal/federation/snapshots"
	"consul.internal/httpapi"
	"consul.internal/internal/metrics"
	"consul.internal/internal/tlsx"
	"consul.internal/internal/version"
	"consul.internal/rpc"
	"consul.internal/rpc/wire"
	"consul.internal/server"
	"consul.internal/server/leader"
	"consul.internal/store"
	"consul.internal/store/transport"
	"go.uber.org/zap"
)

// Options holds the dependencies that the host process supplies to a Daemon.
type Options struct {
	Logger *zap.Logger
	// Reload handles reload requests over HTTP: it reads the configuration and calls
	// Daemon.Reload.
	Reload func(context.Context) error
	// Metrics is the registry for all metrics; nil creates one from the settings.
	Metrics *metrics.Registry
	// Monitor lets the API stream the log; optional.
	Monitor httpapi.Monitor
	// Network carries gossip, raft and RPC traffic; nil means the host's network.
	Network Network
	// Lookup resolves the hosts of retry_join; nil uses the system's resolver.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
}

// Info holds the facts about an agent that are available before Open.
type Info struct{ NodeID string }

// Daemon is one agent: a server or a client.
type Daemon struct {
	opts   Options
	log    *zap.Logger
	nodeID string

	settings *configs.Settings                // as of startup; they define the agent's identity
	mu       sync.Mutex                       // serializes reloads
	latest   atomic.Pointer[configs.Settings] // from the last reload

	access
	identity
	mux    *wire.Mux
	router *federation.Router
	pools  *pools.Pools
	views  views
	store  *store.Store   // nil on a client
	srv    *server.Server // nil on a client
	caller rpc.Caller     // counts requests and forwards them to the router
	local  *agent.Local
	dns    *dnsserver.Server // nil if DNS is disabled
	// transfers serves zone transfers to DNS secondaries. It is nil on client agents, which have
	// only part of the zone.
	transfers *transfer.Server
	http      *httpapi.Server                // nil if the HTTP API is disabled
	watches   atomic.Pointer[runningWatches] // nil until they are open

	present atomic.Bool // the agent has loaded its checks and is not leaving
	unheard bool        // no server knows of the leave; valid once left is closed

	builtinProxy
	shutdown
}

// access groups the TLS, ACL and rate-limiting state that decides which requests are allowed.
type access struct {
	tls     *tlsx.Settings
	tokens  *tokens.Store   // the agent's own ACL tokens
	watcher *tokens.Watcher // warns if the agent's tokens are invalid or about to expire
	guard   *guard.Guard    // nil without access control
	dryRun  *guard.DryRun
	callLimits

	dnsRights   *rights.Filter // on servers with ACLs only
	savedRights *rights.Saved  // on servers that ask the primary datacenter for the DNS token only
}

const (
	// httpDrain is how long requests in flight may take when the HTTP server closes.
	httpDrain = 5 * time.Second
	// leaveGrace delays shutdown after a leave, so that the reply to the leave request can be
	// delivered. It is longer than a round trip but too short to notice.
	leaveGrace = 200 * time.Millisecond
)

// New returns an agent for settings that package configs has validated. Open starts it.
func New(settings *configs.Settings, opts Options) (*Daemon, error) {
	if opts.Logger == nil {
		return nil, errors.New("bug: daemon: Options.Logger is required")
	}
	if opts.Metrics == nil {
		opts.Metrics = metrics.New(MetricsConfig(settings))
	}
	d := &Daemon{
		opts: opts, log: opts.Logger, settings: settings,
		shutdown: shutdown{done: make(chan struct{}), left: make(chan struct{}), cancel: func() {}},
	}
	d.latest.Store(settings)
	err := Check(settings)
	if err != nil {
		return nil, err
	}
	if d.tls, err = tlsx.New(d.meshTLS(settings)); err != nil {
		return nil, settings.Place(err)
	}
	if err := settings.Raft.CheckRestore(); err != nil {
		return nil, err
	}
	// Validation is complete; the code below may write to the data directory.
	if d.nodeID, err = nodeid.Load(settings.Paths.DataDir, settings.Node.ID); err != nil {
		return nil, fmt.Errorf("failed to setup node ID: %w", err)
	}
	if d.tokens, err = tokens.New(agentTokens(settings.ACL.Enabled, settings), settings.Paths.DataDir,
		settings.ACL.Enabled && settings.ACL.TokenPersistence, opts.Logger); err != nil {
		return nil, err
	}
	d.watcher = tokens.NewWatcher(d.tokens, func(ctx context.Context, secret string) (*acl.Resolved, error) {
		return tokens.Check(ctx, d.caller, secret)
	}, d.log)
	for _, w := range append(httpsWarnings(settings), d.tls.Warnings()...) {
		d.log.Warn(w)
	}
	d.dryRun = guard.NewDryRun(d.log.Named("acl"), opts.Metrics)
	d.callLimits = d.newCallLimits()
	d.pools = d.newPools()
	return d, nil
}

// Info returns the agent's identity. It may be called before Open.
func (d *Daemon) Info() Info { return Info{NodeID: d.nodeID} }

// Done returns a channel that is closed when the process should exit, either after a leave or
// after a fatal error, which Err reports.
func (d *Daemon) Done() <-chan struct{} { return d.done }

// Err returns the error that stopped the daemon, or nil after a leave. It is valid once Done is closed.
func (d *Daemon) Err() error { return d.err }

// Open starts all components and returns once DNS and HTTP accept requests. On error, it closes
// everything that it has opened.
func (d *Daemon) Open(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, d.Close())
		}
	}()
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d.cancel = cancel
	if d.settings.ACL.Enabled {
		life = rpc.WithOrigin(life, rpc.Origin{Node: d.settings.Node.Name})
	}
	if err := d.openMux(life); err != nil {
		return err
	}
	if d.settings.Server.Enabled {
		err = d.openServer(ctx, life)
	} else {
		err = d.openClient(life)
	}
	if err != nil {
		return err
	}
	if err := d.openIdentity(life); err != nil {
		return err
	}
	if err := d.pools.Open(life); err != nil {
		return err
	}
	d.onClose("pools", d.pools.Close)
	if err := d.openProxy(life); err != nil {
		return err
	}
	if err := d.local.Open(life); err != nil {
		return err
	}
	d.onClose("agent", d.local.Close)
	d.present.Store(true)
	d.wg.Go(func() { d.pools.SendCoordinate(life, d.caller, d.tokens.Agent, d.done) })
	if d.settings.ACL.Enabled {
		d.wg.Go(func() { watchTokens(life, d) })
		d.wg.Go(func() { d.guard.ReportDuties(life) })
	}
	if !d.settings.Server.Enabled {
		err = d.openDNS(life)
	}
	if err != nil {
		return err
	}
	if d.dns != nil {
		d.onClose("DNS server", d.dns.Close) // close before the agent and the store, even though a server opens DNS first
	}
	if err := d.openHTTP(life); err != nil {
		return err
	}
	if err := d.openTelemetry(ctx, life); err != nil {
		return err
	}
	return d.openWatches(life)
}

// openServer opens the store and the other server-only components.
func (d *Daemon) openServer(ctx, life context.Context) error {
	s, log := d.settings, d.log.Named("server")
	layer := raftLayer{d.mux.Raft(), netip.AddrPortFrom(s.Addresses.AdvertiseLAN, uint16(s.Ports.Server))}
	raftConfig := s.Raft
	raftConfig.NodeID = d.nodeID
	var err error
	d.store, err = store.New(raftConfig, store.Deps{
		Logger: log, Transport: transport.New(layer, log), Feed: d.applyBatch,
		Address: func(id store.ServerID) (string, bool) { return d.pools.Address(string(id)) },
		Pool:    d.raftCandidates, Peers: peers{d}, Forget: d.forgetServer, Metrics: d.opts.Metrics,
		Demote: func(ctx context.Context, in *rpc.RaftDemoteRequest) (*rpc.RaftDemoteReply, error) {
			return rpc.Call(ctx, d.router, rpc.RaftDemote, in)
		},
	})
	if err != nil {
		return err
	}
	leases := &leader.Leases{Store: d.store, Log: log, Metrics: d.opts.Metrics}
	d.opts.Metrics.OnCollect(func() { d.opts.Metrics.Gauge(metrics.SessionActive).Set(float64(leases.Active())) })
	cfg := s.Operations
	cfg.ACL.WouldDeny = d.dryRun.Report
	cfg.ACL.TakeReset = func() uint64 { return server.TakeReset(s.Paths.DataDir, d.log) }
	cfg.ACL.ReplicationToken = func() string { return d.tokens.Get(tokens.Replication) }
	primary, err := d.primaryTokens()
	if err != nil {
		return err
	}
	d.savedRights = rights.Load(d.viewsDir(), primary, d.log)
	d.srv = server.New(cfg, server.Deps{
		Joining: d.pools.Joining, Leases: leases, Followed: d.views.followed.Status, Peers: d.pools.Peers,
		Store: d.store, Pools: d.pools,
		Datacenters: d.pools, FollowedFeed: d.views.followed.Feed, Log: log, Primary: primary,
	})
	d.views.openServer(d)
	if err := d.openTransfers(); err != nil {
		return err
	}
	d.onClose("store", d.store.Close)
	if primary != nil {
		d.onClose("tokens of the primary datacenter", primary.Close)
	}
	if err := d.newRouter(life, callmetrics.NewServer(d.srv, d.opts.Metrics, d.store.IsLeader)); err != nil {
		return err
	}
	if err := d.views.openRemoteOnServer(life, d); err != nil {
		return err
	}
	if err := d.newLocal(life); err != nil {
		return err
	}
	d.store.RunLeader(func(ctx context.Context) {
		opened, ok := d.pools.Opened(ctx)
		if !ok {
			return
		}
		pool := d.pools.LAN()
		r := &leader.Reconciler{
			Caller: d.srv.TrustedCaller(), Self: d.nodeID, Cluster: d.store.Members(),
			ClusterID: d.store.ClusterID, Changed: d.pools.Changed(),
			Members:   func() []leader.Member { return leader.MembersOf(pool.Members()) },
			Reachable: func(ctx context.Context, m leader.Member) bool { return pool.Reachable(ctx, m.Name, m.Address) },
			Suspects:  pool.Suspects(), Unresponsive: pool.Unresponsive,
			PoolStarted: opened, ForgetAfter: s.Gossip.ReconnectTimeout, Log: log,
			KeepSessions: cfg.SessionGrace > 0, Servers: d.pools.LiveServers, Unsynced: pool.Unsynced, GossipPort: s.Ports.SerfLAN,
		}
		r.Run(ctx)
	})
	d.store.RunLeader(d.store.Autopilot().Run)
	tidier := &leader.Janitor{Store: d.store, Log: log}
	d.store.RunLeader(leases.Run)
	grace := &leader.Grace{Store: d.store, Period: cfg.SessionGrace, Log: log}
	d.store.RunLeader(grace.Run)
	d.store.RunLeader(tidier.EndLockDelays)
	d.store.RunLeader(tidier.ReapTombstones)
	d.store.RunLeader(d.srv.WriteCoordinates)
	d.store.RunLeader(d.srv.BootstrapConfig)
	d.store.RunLeader(d.srv.ReplicateConfig)
	d.store.RunLeader(d.srv.EnableVirtual)
	d.store.RunLeader(d.srv.BootstrapACL)
	d.store.RunLeader(d.srv.ReapTokens)
	d.store.RunLeader(d.srv.ReplicateACL)
	d.store.RunLeader(d.srv.Authority().Lead)
	d.store.RunLeader(func(context.Context) { d.local.SyncNow() })
	// Open DNS before the store, so that names resolve while the raft log is still being replayed.
	if err := d.openDNS(life); err != nil {
		return err
	}
	if d.dns != nil {
		d.onClose("DNS server", d.dns.Close)
	}
	if err := d.openStore(ctx, life); err != nil {
		return err
	}
	return d.serveCalls(life)
}

// openClient opens the connections to the servers and loads the saved names.
func (d *Daemon) openClient(life context.Context) error {
	if err := d.newRouter(life, nil); err != nil {
		return err
	}
	if err := d.views.openClient(life, d); err != nil {
		return err
	}
	return d.newLocal(life)
}

// newLocal creates the registry of local services and checks, and the Caller used for all of this
// agent's requests.
func (d *Daemon) newLocal(ctx context.Context) (err error) {
	d.pools.Use(d.router, d.views.all)
	d.caller = d.newCaller()
	if err := d.views.openQueries(ctx, d); err != nil {
		return err
	}
	d.publish()
	deps := agent.Deps{
		Caller: d.caller, Logger: d.log, Tokens: d.tokens, CheckTLS: d.checkTLS(), Reachable: d.router.Reachable,
		ClusterSize: d.pools.Size, HasLeader: d.hasLeader(),
	}
	if d.store != nil {
		deps.Shown = d.store.WaitIndex
	} else {
		deps.Shown = d.views.names.WaitIndex
	}
	d.local, err = agent.New(agentConfig(d.settings, d.nodeID), deps)
	if err != nil {
		return err
	}
	d.views.secret = d.tokens.DNS()
	d.tokens.Changed(func() {
		d.dnsTokenChanged()
		d.watcher.Check()
		d.leaves.RetryAgent()
		if w := d.watches.Load(); w != nil {
			w.TokenChanged()
		}
	})
	return d.openGuard()
}

// newCaller returns the router, wrapped in the Callers that the package's comment lists.
func (d *Daemon) newCaller() rpc.Caller {
	s := d.settings
	caller := d.outgoing.Caller(d.router)
	if s.Server.Enabled { // its own requests count against the limit of incoming ones, even if they are forwarded
		caller = d.requests.Caller(caller)
	} else {
		cache := &healthcache.Caller{
			Next: caller, Names: d.views.names, Datacenter: s.Node.Datacenter,
			DefaultWait: s.HTTP.DefaultQueryTime, MaxWait: s.HTTP.MaxQueryTime, Choose: server.Choose,
		}
		if s.ACL.Enabled {
			cache.Token = d.tokens.DNS
		}
		caller = cache
	}
	return callmetrics.NewClient(caller, d.opts.Metrics, s.Server.Enabled, s.Node.Datacenter)
}

// hasLeader returns the function that reports whether the datacenter has a leader, as far as this agent knows.
func (d *Daemon) hasLeader() func() bool {
	if s := d.store; s != nil {
		return func() bool { return s.LeaderID() != "" }
	}
	return d.views.names.HasLeader
}

// openStore opens the store. DNS already answers while the log is replayed: an unknown name gets
// SERVFAIL during the replay and NXDOMAIN afterwards.
func (d *Daemon) openStore(ctx, life context.Context) error {
	if err := d.store.Open(ctx); err != nil {
		return err
	}
	d.wg.Go(func() {
		select {
		case err := <-d.store.Failed():
			d.finish(err)
		case <-life.Done():
		}
	})
	d.wg.Go(func() {
		if err := d.store.Ready(life); err == nil {
			d.views.dir.SetReady()
		}
	})
	return nil
}

// agentConfig returns s.Agent with the node ID and, on a server, its own service entry filled in.
func agentConfig(s *configs.Settings, nodeID string) agent.Config {
	cfg := s.Agent
	cfg.NodeID = nodeID
	if s.Server.Enabled {
		cfg.Server = leader.OwnService(&leader.ServerInfo{Port: s.Ports.Server, NonVoter: s.Server.ReadReplica})
	}
	return cfg
}

// dnsDeps returns the dependencies of the DNS server, and keeps their caches current until ctx is done.
func (d *Daemon) dnsDeps(ctx context.Context) dnsserver.Deps {
	near := distances.New(d.caller, d.pools.Coordinate, d.tokens.DNS)
	d.wg.Go(func() { near.Run(ctx) })
	deps := dnsserver.Deps{
		Source: d.views.all, Joining: d.pools.Joining, Logger: d.log.Named("dns"),
		Metrics: d.opts.Metrics, Execute: d.views.queries.Execute, Datacenters: d.pools.CurrentDatacenters(d.hasLeader()),
		Near:     near.ByNode,
		Services: browse.New(d.caller, d.tokens.DNS).List, TLS: d.tls.HTTPS.Server("dot"), Transfer: d.transfers,
		Identity: d.settings.Node.Name, Version: "consul " + version.Version,
	}
	if d.views.names != nil {
		deps.Far = d.views.names.Far
	}
	if d.guard != nil {
		deps.Hides = d.guard.HidesService
	}
	return deps
}

func (d *Daemon) openDNS(ctx context.Context) error {
	cfg := d.settings.DNS
	if len(cfg.Addrs) == 0 {
		return nil
	}
	var err error
	d.dns, err = dnsserver.New(cfg, d.dnsDeps(ctx))
	if err != nil {
		return err
	}
	if err := d.dns.Open(ctx); err != nil {
		return err
	}
	for _, a := range d.dns.TLSAddrs() {
		d.log.Info("Started DNS server", zap.Stringer("address", a), zap.String("network", "tls"))
	}
	for _, a := range d.dns.Addrs() {
		d.log.Info("Started DNS server", zap.Stringer("address", a), zap.String("network", "tcp and udp"))
	}
	return nil
}

func (d *Daemon) snapshots() *snapshots.Client {
	c := &snapshots.Client{Datacenter: d.settings.Node.Datacenter, NodeID: d.nodeID, Caller: d.caller, Router: d.router, Go: d.wg.Go}
	if d.srv != nil {
		c.Local = d.srv
	}
	return c
}

func (d *Daemon) httpDeps() httpapi.Deps {
	deps := httpapi.Deps{
		Caller: d.caller, Local: d.local, Proxy: d.proxy, Process: process{d}, Pool: d.pools,
		Snapshots: d.snapshots(), Events: d.pools.Events(), Log: d.log.Named("http"),
		Connect: d.connectDeps(), Tokens: d.tokens, Audit: d.audit,
		Metrics: d.opts.Metrics, Monitor: d.opts.Monitor, TLS: d.tls.HTTPS.Server("h2", "http/1.1"),
	}
	if d.guard != nil {
		deps.Guard, deps.ReviewTokens = d.guard, d.guard.Review
	}
	if d.dns != nil { // avoid a non-nil interface that wraps a nil *Server
		deps.DNS = dnsserver.NewDirect(d.dns)
	}
	return deps
}

func (d *Daemon) openHTTP(ctx context.Context) error {
	cfg := d.settings.HTTP
	if !cfg.On() {
		return nil
	}
	err := d.openAudit()
	if err != nil {
		return err
	}
	d.http, err = httpapi.New(cfg, d.httpDeps())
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
	for i, a := range d.http.Addrs() {
		protocol := "http"
		if i >= len(d.http.Addrs())-len(cfg.SecureAddrs) {
			protocol = "https"
		}
		d.log.Info("Starting server", zap.Stringer("address", a), zap.String("network", a.Network()), zap.String("protocol", protocol))
	}
	return nil
}

// Close stops all components in reverse order of opening, so HTTP and DNS stop before the
// components that they depend on. It is safe to call more than once.
func (d *Daemon) Close() error {
	var errs []error
	d.closing.Do(func() {
		d.drainProxy(context.Background())
		d.finish(nil) // cut short any remaining drain period
		for i := len(d.closers) - 1; i >= 0; i-- {
			if err := d.closers[i].close(); err != nil {
				errs = append(errs, fmt.Errorf("could not close the agent's %s: %w", d.closers[i].name, err))
			}
		}
		d.cancel()
		d.wg.Wait()
	})
	return errors.Join(errs...)
}
