package daemon

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/configs"
	"consul.internal/federation"
	"consul.internal/gossip"
	"consul.internal/lan"
	"consul.internal/lan/events"
	"consul.internal/rpc"
	"consul.internal/wan"
	"go.uber.org/zap"
)

// poolDeps holds what the gossip pools need from the rest of the agent.
type poolDeps struct {
	Logger  *zap.Logger
	Network gossip.Network // nil uses the machine's network
	// Lookup resolves host names; nil uses the system's resolver.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// Services returns the names and tags of this agent's services, for filtering user events.
	Services func() iter.Seq2[string, []string]
	// ClusterID returns the ID of this server's raft cluster, "" if there is none yet.
	ClusterID func() string
	// Caller fetches the datacenter list from the servers. Only client agents use it.
	Caller rpc.Caller
	// Mirrored returns the datacenters for which the views hold data.
	Mirrored func() []string
	// Followed appends the followed Consul datacenters to a list. It may be nil.
	Followed func([]string) []string
	// Answers reports whether a server answers at its server port; see contact. If it is nil, gossip alone decides.
	Answers func(ctx context.Context, sv lan.Server, routed bool) bool
	// Unsynced is lan.Deps.Unsynced.
	Unsynced func() bool
	Tell     poolHooks
}

// poolHooks are callbacks for membership changes. They may run concurrently once Open is called.
type poolHooks struct {
	Servers     func([]federation.Server) // receives the current list of usable servers
	NewServer   func()                    // a server was found
	Datacenters func([]string)            // receives the current list of datacenters
	GaveUp      func(error)               // joining has failed permanently
}

// pools manages an agent's gossip pools: the LAN pool and, on servers, the WAN pool.
type pools struct {
	cfg     *configs.Settings
	nodeID  string
	deps    poolDeps
	log     *zap.Logger
	lan     atomic.Pointer[lan.Pool]              // nil until it is open
	servers atomic.Pointer[map[string]lan.Server] // by node ID
	wan     atomic.Pointer[wan.Pool]              // nil before Open, on client agents, or if disabled
	saved   []string                              // remote datacenters on disk, which are known before the WAN pool is open
	known   knownDatacenters
	changed chan struct{} // signals membership changes to the leader's reconciler
	opened  time.Time
	ready   chan struct{} // closed when opened and lan are set
	events  *events.Ring  // user events
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	refreshing sync.Mutex          // serializes refresh, and guards the fields below
	chooser    *clusterChooser     // nil on servers
	foreign    map[string]bool     // IDs of servers that belong to other raft clusters
	contacts   map[string]*contact // by node ID
	newContact chan struct{}       // signals an addition to contacts
	warned     time.Time           // about a contact
	file       serversFile
}

// newPools creates an agent's gossip pools. Call Open to start them.
func newPools(s *configs.Settings, nodeID string, deps poolDeps) *pools {
	p := &pools{
		cfg: s, nodeID: nodeID, deps: deps, log: deps.Logger,
		changed: make(chan struct{}, 1), ready: make(chan struct{}), cancel: func() {},
	}
	p.events = events.NewRing(s.Node.Name, deps.Services)
	p.contacts, p.newContact = map[string]*contact{}, make(chan struct{}, 1)
	p.saved = savedDatacenters(s, nodeID)
	p.known.init()
	p.servers.Store(&map[string]lan.Server{})
	return p
}

// Open joins the pools in the background.
func (p *pools) Open(ctx context.Context) (err error) {
	ctx, p.cancel = context.WithCancel(ctx)
	defer func() {
		if err != nil {
			err = errors.Join(err, p.Close())
		}
	}()
	cfg := lanConfig(p.cfg, p.nodeID)
	if p.cfg.Server.Enabled {
		cfg.Identity.Cluster = p.deps.ClusterID()
	} else {
		p.chooser = newClusterChooser(p.cfg.Paths.DataDir, p.log)
	}
	pool, err := lan.New(cfg, lan.Deps{
		Unsynced: p.deps.Unsynced,
		Logger:   p.log, Network: p.deps.Network, Lookup: p.deps.Lookup, Expand: configs.SystemHost().Expand,
	})
	if err != nil {
		return err
	}
	if err := pool.Open(ctx); err != nil {
		return err
	}
	p.loadContacts()
	p.opened = time.Now()
	p.lan.Store(pool)
	close(p.ready)
	if err := p.openWAN(ctx); err != nil {
		return err
	}
	p.refresh()
	p.wg.Go(func() { p.run(ctx, pool) })
	if p.deps.Answers != nil {
		p.wg.Go(func() { p.keepContacts(ctx) })
	}
	if p.cfg.Server.Enabled {
		p.wg.Go(func() { p.announceCluster(ctx, pool) })
	} else {
		p.wg.Go(func() { p.known.keep(ctx, p) })
	}
	return nil
}

// Close shuts down the pools without broadcasting a leave.
func (p *pools) Close() error {
	var errs []error
	if w := p.wan.Load(); w != nil {
		if err := w.Close(); err != nil {
			errs = append(errs, fmt.Errorf("could not close the WAN pool: %w", err))
		}
	}
	if pool := p.lan.Load(); pool != nil {
		if err := pool.Close(); err != nil {
			errs = append(errs, fmt.Errorf("could not close the LAN pool: %w", err))
		}
	}
	p.cancel()
	p.wg.Wait()
	return errors.Join(errs...)
}

// LAN returns the LAN pool, or nil if it is not open yet.
func (p *pools) LAN() *lan.Pool { return p.lan.Load() }

// WAN returns the WAN pool. It returns nil on client agents, and if the pool is disabled or not
// open yet.
func (p *pools) WAN() *wan.Pool { return p.wan.Load() }

// Events returns the user events that this agent has received.
func (p *pools) Events() *events.Ring { return p.events }

// announceCluster waits until the raft cluster ID is known, then adds it to this server's gossip tags.
func (p *pools) announceCluster(ctx context.Context, pool *lan.Pool) {
	tick := time.NewTicker(clusterTick)
	defer tick.Stop()
	for ctx.Err() == nil {
		if id := p.deps.ClusterID(); id != "" {
			if err := pool.SetCluster(id); err != nil {
				p.log.Warn("could not announce the ID of the raft cluster to the other servers; "+
					"restart this server if new ones do not join", zap.Error(err))
			}
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// clusterTick is how often announceCluster looks for the ID. It is short, so that
// servers which start later do not try to form another cluster.
const clusterTick = 250 * time.Millisecond

// run handles LAN pool events until ctx is done.
func (p *pools) run(ctx context.Context, pool *lan.Pool) {
	for {
		select {
		case e := <-pool.Events():
			if e.Kind == gossip.User {
				p.events.Add(e.User.Name, e.User.Payload, e.User.LTime)
				continue
			}
			p.refresh()
		case err := <-pool.GaveUp():
			p.deps.Tell.GaveUp(fmt.Errorf("gave up joining the cluster, because as many attempts failed as retry_max allows: %w", err))
		case <-ctx.Done():
			return
		}
	}
}

// refresh rebuilds the server list from the gossip pools and notifies the hooks and the leader.
func (p *pools) refresh() {
	p.refreshing.Lock()
	defer p.refreshing.Unlock()
	servers := p.lan.Load().Servers()
	if p.deps.Answers != nil {
		servers = p.withContacts(servers)
		p.saveServers(servers)
	}
	now := map[string]lan.Server{}
	for _, sv := range servers {
		now[sv.ID] = sv
	}
	var route []federation.Server
	for _, sv := range p.withoutForeign(servers) {
		route = append(route, federation.Server{ID: sv.ID, Name: sv.Name, Addr: sv.Addr.String(), Datacenter: sv.Datacenter})
	}
	before := *p.servers.Swap(&now)
	p.deps.Tell.Servers(append(route, p.remoteServers()...))
	if w := p.wan.Load(); w != nil {
		w.Nudge()
	}
	found := false
	for id, sv := range now {
		old, known := before[id]
		if sv.Status == gossip.StatusAlive && (!known || old.Status != sv.Status || old.Addr != sv.Addr) {
			p.log.Info(p.logText("Adding LAN server", "adding server"), zap.String("server", describe(sv)))
			found = true
		}
	}
	for id, sv := range before {
		if now, known := now[id]; (!known || now.Status != gossip.StatusAlive) && sv.Status == gossip.StatusAlive {
			p.log.Info(p.logText("Removing LAN server", "removing server"), zap.String("server", describe(sv)))
		}
	}
	if found {
		p.deps.Tell.NewServer()
	}
	p.notifyLeader()
}

// notifyLeader prompts this server, if it is the leader, to reconcile the catalog with the members.
func (p *pools) notifyLeader() {
	select {
	case p.changed <- struct{}{}:
	default: // a signal is already pending
	}
}

// logText picks the server or client wording of a log message. Existing log searches rely on both.
func (p *pools) logText(server, client string) string {
	if p.cfg.Server.Enabled {
		return server
	}
	return client
}

func describe(sv lan.Server) string {
	return fmt.Sprintf("%s (Addr: tcp/%s) (DC: %s)", sv.Name, sv.Addr, sv.Datacenter)
}

// Size returns the number of members in the LAN pool.
func (p *pools) Size() int {
	if pool := p.lan.Load(); pool != nil {
		return pool.Size()
	}
	return 0
}

// connectionLost triggers an immediate gossip probe of a node whose connection has dropped.
func (p *pools) connectionLost(node string) {
	if pool := p.lan.Load(); pool != nil {
		pool.ConnectionLost(node)
	}
}

func (p *pools) members() []lan.Member {
	if pool := p.lan.Load(); pool != nil {
		return pool.Members()
	}
	return nil
}

// Others returns the number of live LAN members, excluding this agent.
func (p *pools) Others() int {
	n := 0
	for _, m := range p.members() {
		if m.ID != p.nodeID && m.Status == gossip.StatusAlive {
			n++
		}
	}
	return n
}

// Alone reports whether no other agent is known to be alive, in any datacenter.
func (p *pools) Alone() bool {
	return p.Others() == 0 && !p.hasOtherServer() &&
		!slices.ContainsFunc(p.remoteServers(), func(sv federation.Server) bool { return !sv.Failed })
}

// newPools creates d's gossip pools. Their callbacks refer to components that are created later.
func (d *Daemon) newPools() *pools {
	return newPools(d.settings, d.nodeID, poolDeps{
		Logger: d.log, Network: d.opts.Network, Lookup: d.opts.Lookup, Caller: remoteCaller{d},
		Services:  func() iter.Seq2[string, []string] { return d.ownServices() },
		ClusterID: func() string { return d.store.ClusterID() },
		Mirrored:  func() []string { return d.views.all.Mirrored() },
		Followed:  d.views.bridges.addNames,
		Answers:   d.serverAnswers,
		Unsynced:  func() bool { return d.present.Load() && d.local.ReportUnsynced() },
		Tell: poolHooks{
			Servers:     d.setServers,
			NewServer:   func() { d.local.SyncNow() },
			Datacenters: func(names []string) { d.views.all.SetDatacenters(d.views.bridges.addNames(names)) },
			GaveUp:      d.finish,
		},
	})
}

// ownServices returns the names and tags of this agent's services.
func (d *Daemon) ownServices() iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		for _, s := range d.local.Services() {
			if !yield(s.Service, s.Tags) {
				return
			}
		}
	}
}
