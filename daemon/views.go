package daemon

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"

	"consul.internal/agent/tokens"
	"consul.internal/configs"
	"consul.internal/dnsserver/prepared"
	"consul.internal/federation/followed"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/steer"
	"consul.internal/view"
	"consul.internal/view/datacenters"
	"consul.internal/view/saved"
)

// views holds the in-memory catalog data from which this agent answers DNS queries.
type views struct {
	queries  *prepared.Cache
	order    *saved.Order       // on client agents only
	all      *datacenters.Views // resolves names in any datacenter
	budget   *view.Budget       // shared by all mirrors
	dir      *view.Directory    // the datacenter's names; on servers only
	feed     *view.Feed         // pushes names to subscribers; on servers only
	names    *view.Mirror       // the datacenter's names; on clients only
	followed followed.Set       // followed Consul datacenters; on servers only
	saved    *saved.Store       // keeps names across restarts; optional
	copies   *saved.Store       // persists full copies (all names of a datacenter) across restarts; optional
	drains   *saved.Drains      // the drains that this agent has confirmed
	replayed atomic.Bool        // a server has read its raft log
	tokenMu  backend.Lock       // held while the DNS token changes, which may wait for the primary datacenter
	owner    string             // of the DNS token of the current subscriptions; guarded by tokenMu
}

// loaded reports whether the agent can answer any name of its datacenter.
func (v *views) loaded() bool {
	if v.dir != nil {
		return v.dir.Ready()
	}
	return v.names.Status().Connected
}

func (d *Daemon) mirrorRole() datacenters.Agent {
	s := d.settings
	role := datacenters.Agent{Server: s.Server.Enabled, ACL: s.ACL.Enabled, Token: d.tokens.DNS, LostAfter: s.Federation.LostAfter}
	role.Bytes = d.plan.Names
	if role.Server {
		role.MayShare, role.ReadsQueries, role.Blocked = d.srv.MayShare, d.srv.ReadsQueries, d.srv.Blocked
	}
	return role
}

// openServer creates a server's view, which the store feeds with every name in the local datacenter.
func (v *views) openServer(d *Daemon) {
	v.dir = view.NewDirectory()
	cfg := view.DefaultFeedConfig()
	cfg.Full = d.settings.FullCopy.Clients
	v.feed = view.NewFeed(cfg, view.FeedDeps{
		Origin: func() (string, uint64) {
			c := d.store.State().Cluster()
			return c.ID, c.Epoch
		},
		LeaderAge: d.store.Age,
		Applied:   d.store.Index,
		FilterFor: d.viewFilter(),
	}, v.dir)
	d.onClose("views", v.feed.Close)
}

// openRemoteOnServer creates a server's views of remote and followed datacenters, which its agents subscribe to.
func (v *views) openRemoteOnServer(ctx context.Context, d *Daemon) error {
	s := d.settings
	own := view.NewLocal(s.Node.Datacenter, v.dir).Aging(d.savedRights.Aging(d.store.Age), steer.StaleAfter)
	if s.ACL.Enabled {
		own = own.Filtered().KeepingZones(d.tokens.LostDNS)
	}
	sources, err := followedSources(s, d.opts.Network)
	if err != nil {
		return fault.MistakeIfRead(err)
	}
	if err := v.openDisk(ctx, d); err != nil {
		return err
	}
	if v.saved != nil {
		v.dir.SaveZones(v.saved, s.Node.Datacenter)
	}
	if err := v.newRemote(ctx, d, own, d.mirrorRole().NewBudget()); err != nil {
		return err
	}
	if err := d.srv.Attach(d.router, v.feed, v.all); err != nil {
		return err
	}
	v.followed.Open(ctx, sources, followed.Deps{
		Datacenter: s.Node.Datacenter, Store: d.store, FilterFor: d.viewFilter(), WAN: d.pools.WANDatacenters, Log: d.log,
		Serve: func(c followed.Copy) rpc.Caller { return d.srv.Serve(backend.FollowedCatalog(c)) },
	})
	d.store.RunLeader(v.followed.Lead)
	d.onClose("followed datacenters", v.followed.Close)
	v.openRemote(d)
	if s.ACL.Enabled {
		d.watchRights(ctx, own)
	}
	return nil
}

// followedSources returns the Consul datacenters that s configures this server to follow. network may be nil.
func followedSources(s *configs.Settings, network Network) (followed.Sources, error) {
	var dial consulhttp.Dial
	if network != nil {
		dial = network.Dial
	}
	return followed.NewSources(s.Federation.Followed, dial)
}

// openClient creates a client agent's views, which mirror subscribed names and save them to disk.
func (v *views) openClient(ctx context.Context, d *Daemon) (err error) {
	if err := v.openDisk(ctx, d); err != nil {
		return err
	}
	d.wg.Go(func() { v.order.Run(ctx) })
	role := d.mirrorRole()
	deps := view.MirrorDeps{
		Source: d.router, Budget: role.NewBudget(), Logger: d.log.Named("views"), Members: d.pools.Size,
		Full: v.fullBudget(d), Refused: d.dnsRefused(), Replaced: func() { d.local.SyncNow() }, Clock: d.opts.Clock,
		LostToken: d.tokens.LostDNS, ZonesPending: d.zonesPending, Node: d.settings.Node.Name,
	}
	if v.saved != nil {
		deps.Saved = v.saved
	}
	if v.names, err = view.NewMirror(role.OwnMirror(d.settings.Node.Datacenter), deps); err != nil {
		return err
	}
	if err := v.names.Open(ctx); err != nil {
		return err
	}
	d.onClose("views", v.names.Close)
	if err := v.newRemote(ctx, d, v.names, deps.Budget); err != nil {
		return err
	}
	v.openRemote(d)
	return nil
}

// zonesPending is a view.MirrorDeps.ZonesPending.
func (d *Daemon) zonesPending(ctx context.Context) bool {
	out, err := rpc.Call(ctx, d.router, rpc.ACLReplication, new(rpc.ACLReplicationRequest))
	return err != nil || out.ZonesPending
}

// openDisk opens v.saved and v.copies, which persist the views. It does nothing without a data directory, or on a server in dev
// mode.
func (v *views) openDisk(ctx context.Context, d *Daemon) (err error) {
	dir := d.viewsDir()
	if dir == "" || (d.settings.Dev && d.settings.Server.Enabled) {
		return nil
	}
	open := func(cfg saved.Config) (*saved.Store, error) {
		cfg.Owner = d.tokenOwner()
		file, err := saved.New(cfg, d.log.Named("views"))
		if err != nil {
			return nil, err
		}
		d.onClose("saved views", file.Close)
		return file, file.Open(ctx)
	}
	names := saved.DefaultConfig(filepath.Join(dir, "names"))
	names.Records += d.mirrorRole().Limits().Names - view.DefaultBudgetConfig().Names // a server keeps more
	if v.saved, err = open(names); err != nil {
		return err
	}
	if d.settings.ACL.Enabled {
		owner := v.saved.ZonesOwner(d.settings.Node.Datacenter)
		d.tokens.TrackLoss(d.settings.Paths.DataDir, owner != "" && owner != tokens.Owner(""))
		d.wg.Go(func() { d.tokens.RetrySaves(ctx) })
	}
	copies := saved.FullConfig(filepath.Join(dir, "copies"), d.fullCopyBytes())
	if d.fullCopyBytes() == 0 {
		_ = os.Remove(copies.Path) // delete the unused file; a failure is harmless, because nothing reads it
		return nil
	}
	v.copies, err = open(copies)
	return err
}

// setOwner records which DNS token the saved names belong to. Changing the owner discards the names saved so far.
func (v *views) setOwner(owner string) {
	for _, file := range []*saved.Store{v.saved, v.copies} {
		if file != nil {
			file.SetOwner(owner)
		}
	}
}

// keepPolicies keeps the services' saved policies on disk when the agent leaves and deregisters its services. The sidecars need
// those policies if the agent returns while the servers are unreachable.
func (v *views) keepPolicies() {
	for _, file := range []*saved.Store{v.saved, v.copies} {
		if file != nil {
			file.KeepPolicies()
		}
	}
}

// fullCopyBytes returns the memory for full copies.
func (d *Daemon) fullCopyBytes() int {
	if c := d.settings.FullCopy; c.Given {
		return c.Bytes
	}
	return d.plan.FullCopies
}

// fullBudget returns the memory budget for full copies of datacenters, or nil if full copies are disabled.
func (v *views) fullBudget(d *Daemon) *view.FullBudget {
	if d.fullCopyBytes() == 0 {
		return nil
	}
	var disk view.Storage
	if v.copies != nil {
		disk = v.copies
	}
	return view.NewFullBudget(d.fullCopyBytes(), d.settings.Server.Enabled, disk)
}

// newRemote creates v.all, which combines the local datacenter's view (own) with the views of remote datacenters.
func (v *views) newRemote(ctx context.Context, d *Daemon, own datacenters.Own, budget *view.Budget) (err error) {
	s := d.settings
	v.budget = budget
	deps := datacenters.Deps{
		Own: own, Source: d.router, Budget: budget, Decide: d.pools.Decide, Logger: d.log.Named("views"), Refused: d.dnsRefused(),
		Services: d.router.ServiceNames, Clock: d.opts.Clock,
	}
	if s.Server.Enabled {
		deps.Full = v.fullBudget(d)
	} else {
		deps.Members, deps.Removed = d.pools.Size, d.pools.DatacenterRemoved
	}
	if v.saved != nil {
		verdicts := saved.ReadVerdicts(filepath.Join(d.viewsDir(), "lost"), deps.Logger)
		d.wg.Go(func() { verdicts.Run(ctx) })
		deps.Saved, deps.Verdicts = v.saved, verdicts
	}
	v.all, err = datacenters.New(datacenters.Config{
		Datacenter: s.Node.Datacenter, Eager: s.Server.Enabled, Prefetch: s.Federation.Prefetch, Mirror: d.mirrorRole().RemoteMirror,
	}, deps)
	return err
}

// openRemote starts a mirror for each datacenter that has names saved on disk, and for each followed Consul datacenter.
func (v *views) openRemote(d *Daemon) {
	v.all.SetMaxStale(d.settings.DNS.MaxStale)
	d.onClose("views of other datacenters", v.all.Close)
	if v.saved != nil {
		v.all.Restore(v.saved.Datacenters())
	}
	if v.copies != nil {
		v.all.Restore(v.copies.Datacenters())
	}
	v.all.SetDatacenters(v.followed.Names())
}

// openQueries creates the cache of prepared queries for DNS and loads its saved results.
func (v *views) openQueries(ctx context.Context, d *Daemon) error {
	s := d.settings
	servers := &prepared.Servers{
		Datacenter: s.Node.Datacenter, Node: s.Node.Name, Caller: d.caller, Token: d.tokens.DNS, Views: v.all, Mirror: v.names,
		AsksPrimary: func() bool { return s.ACL.Enabled && d.primary() != s.Node.Datacenter }, Clock: d.opts.Clock,
		Bytes: d.plan.Names,
	}
	v.queries = servers.NewCache()
	d.onClose("prepared queries", v.queries.Close)
	if dir := d.viewsDir(); dir != "" {
		return v.queries.Open(ctx, filepath.Join(dir, "queries"), d.tokenOwner(), d.log.Named("views"))
	}
	return nil
}

// ownNode returns this agent's catalog node, or nil, and reports whether the view is current. A client agent stays subscribed to
// its node, so the lookup needs no RPC.
func (d *Daemon) ownNode(ctx context.Context) (*catalog.Node, bool) {
	var (
		node  *view.Node
		state view.State
		err   error
	)
	if s := d.settings.Node; d.store != nil {
		node, state, err = view.NewLocal(s.Datacenter, d.views.dir).Aging(d.store.Age, steer.StaleAfter).Node(ctx, "", s.Name)
	} else {
		node, state, err = d.views.names.Node(ctx, "", s.Name)
	}
	known := err == nil && !state.Stale
	if node == nil {
		return nil, known
	}
	return node.Node, known
}

// waitIndex waits until this agent's views have all changes up to a raft index.
func (d *Daemon) waitIndex(ctx context.Context, index uint64) error {
	if d.store != nil {
		return d.store.WaitIndex(ctx, index)
	}
	return d.views.names.WaitIndex(ctx, index)
}
