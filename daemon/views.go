package daemon

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"consul.internal/dnsserver/prepared"
	"consul.internal/dnsserver/zone"
	"consul.internal/rpc"
	"consul.internal/view"
	"consul.internal/view/datacenters"
	"consul.internal/view/saved"
)

// views holds the in-memory catalog data from which this agent answers DNS queries.
type views struct {
	queries *prepared.Cache
	source  zone.Source        // resolves names in any datacenter
	all     *datacenters.Views // the concrete value behind source
	dir     *view.Directory    // the datacenter's names; on servers only
	feed    *view.Feed         // pushes names to subscribers; on servers only
	names   *view.Mirror       // the datacenter's names; on clients only
	bridges bridges            // followed Consul datacenters; on servers only
	saved   *saved.Saved       // keeps names across restarts; optional
	turn    sync.Mutex         // held while the DNS token changes
	secret  string             // DNS token used by the current subscriptions; guarded by turn
}

// far reports whether this agent's servers are far away.
func (v *views) far() bool { return v.names != nil && v.names.Far() }

const (
	// serverFollows is the maximum number of remote names that a server subscribes to. It is large
	// because a server subscribes on behalf of many agents.
	serverFollows = 1 << 16
	// serverPending is the maximum number of remote subscriptions awaiting their first answer.
	serverPending = 4096
	// serverRetry is a server's maximum backoff when reconnecting to a remote datacenter. It is
	// short because servers are few and many agents depend on them.
	serverRetry = 250 * time.Millisecond
)

// heartbeat returns the heartbeat interval that an agent requests for its subscriptions. Servers
// use a shorter one, because they relay remote names and pass any staleness on to their subscribers.
// Client agents are too numerous for that rate.
func heartbeat(server bool) time.Duration {
	if server {
		return 200 * time.Millisecond
	}
	return time.Second
}

// relay opens another agent's session at v.all, which is created after the server.
func (v *views) relay(ctx context.Context, dc string, direct bool, wake func()) (view.Subscriber, error) {
	return v.all.Subscribe(ctx, dc, direct, wake)
}

// openServer creates a server's view, which the store feeds with every name in the local datacenter.
func (v *views) openServer(d *Daemon) {
	v.dir = view.NewDirectory()
	v.feed = view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{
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

// openRemoteOnServer creates a server's views of remote datacenters, which its agents subscribe to.
func (v *views) openRemoteOnServer(ctx context.Context, d *Daemon) error {
	age := func() time.Duration { return max(d.store.Age(), d.savedRights.Age()) }
	own := view.NewLocal(d.settings.Node.Datacenter, v.dir).Aging(age, view.DefaultMirrorConfig("").StaleAfter)
	if d.settings.ACL.Enabled {
		own = own.Filtered()
	}
	disk, err := v.openDisk(ctx, d)
	if err != nil {
		return err
	}
	limits := view.DefaultBudgetConfig()
	limits.Subscriptions, limits.Names = serverFollows, serverFollows
	if err := v.openRemote(ctx, d, own, view.NewBudget(limits), disk); err != nil {
		return err
	}
	if d.settings.ACL.Enabled {
		d.watchRights(ctx, own)
	}
	return nil
}

// openClient creates a client agent's views, which mirror subscribed names and save them to disk.
func (v *views) openClient(ctx context.Context, d *Daemon) error {
	disk, err := v.openDisk(ctx, d)
	if err != nil {
		return err
	}
	deps := view.MirrorDeps{
		Source: d.router, Budget: view.NewBudget(view.DefaultBudgetConfig()),
		Logger: d.log.Named("views"), Members: d.pools.Size, Refused: d.dnsRefused(),
	}
	deps.Replaced = func() { d.local.SyncNow() }
	if disk != nil {
		deps.Saved = disk
	}
	cfg := view.DefaultMirrorConfig(d.settings.Node.Datacenter)
	cfg.Secret, cfg.Heartbeat = d.tokens.DNS(), heartbeat(false)
	// A large datacenter announces new names only once a second, so confirm misses with a server.
	// Limit the rate, because programs ask for the same missing names repeatedly.
	cfg.Confirm, cfg.ConfirmPause = 5, 10*time.Second
	if v.names, err = view.NewMirror(cfg, deps); err != nil {
		return err
	}
	if err := v.names.Open(ctx); err != nil {
		return err
	}
	d.onClose("views", v.names.Close)
	return v.openRemote(ctx, d, v.names, deps.Budget, disk)
}

// openDisk opens the on-disk name cache. It returns nil if there is no data directory, or on a
// server in dev mode.
func (v *views) openDisk(ctx context.Context, d *Daemon) (*saved.Saved, error) {
	dir := d.viewsDir()
	if dir == "" || d.settings.Dev && d.settings.Server.Enabled {
		return nil, nil
	}
	cfg := saved.DefaultConfig(filepath.Join(dir, "names"))
	cfg.Owner = d.tokenOwner(d.tokens.DNS())
	disk, err := saved.New(cfg, d.log.Named("views"))
	if err != nil {
		return nil, err
	}
	if err := disk.Open(ctx); err != nil {
		return nil, err
	}
	d.onClose("saved views", disk.Close)
	v.saved = disk
	return disk, nil
}

// openRemote sets up v.all, which combines the local view with views of remote datacenters.
func (v *views) openRemote(ctx context.Context, d *Daemon, own datacenters.Own, budget *view.Budget, disk *saved.Saved) (err error) {
	server := d.settings.Server.Enabled
	cfg := datacenters.Config{
		Datacenter: d.settings.Node.Datacenter, Eager: server, Prefetch: d.settings.Federation.Prefetch,
		Mirror: func(dc string) view.MirrorConfig {
			c := view.RemoteMirrorConfig(dc)
			c.Secret, c.CheckSecret, c.Heartbeat = d.tokens.DNS(), d.settings.ACL.Enabled, heartbeat(server)
			c.LostAfter, c.Relayed = d.settings.Federation.LostAfter, !server
			if server {
				c.Pending, c.RetryMax, c.MayShare = serverPending, serverRetry, d.srv.MayShare
			}
			return c
		},
	}
	deps := datacenters.Deps{
		Own: own, Source: d.router, Budget: budget,
		Known: d.pools.Known, Services: d.remoteServices(), Logger: d.log.Named("views"),
		Refused: d.dnsRefused(),
	}
	if !server {
		deps.Members, deps.Removed = d.pools.Size, d.pools.DatacenterRemoved
	}
	if disk != nil {
		verdicts := readVerdicts(filepath.Join(d.viewsDir(), "lost"), deps.Logger)
		d.wg.Go(func() { verdicts.run(ctx) })
		deps.Saved, deps.Verdicts = disk, verdicts
	}
	if v.all, err = datacenters.New(cfg, deps); err != nil {
		return err
	}
	v.all.SetMaxStale(d.settings.DNS.MaxStale)
	d.onClose("views of other datacenters", v.all.Close)
	if disk != nil {
		v.all.Restore(disk.Datacenters())
	}
	v.all.SetDatacenters(v.bridges.addNames(nil))
	v.source = v.all
	return nil
}

// remoteServices returns a function that lists a datacenter's services with a blocking query.
func (d *Daemon) remoteServices() func(ctx context.Context, dc string, after uint64) ([]string, uint64, error) {
	return func(ctx context.Context, dc string, after uint64) ([]string, uint64, error) {
		out, err := rpc.Call(ctx, d.router, rpc.CatalogServices, &rpc.ServicesRequest{ReadOptions: rpc.ReadOptions{
			Target: rpc.Target{Datacenter: dc, Token: d.tokens.DNS()}, Consistency: rpc.Stale, MinIndex: after,
		}})
		if err != nil {
			return nil, 0, err
		}
		names := make([]string, 0, len(out.Services))
		for name := range out.Services {
			names = append(names, name)
		}
		return names, out.Index, nil
	}
}
