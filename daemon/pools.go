package daemon

import (
	"context"
	"fmt"
	"iter"
	"net"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/configs"
	"consul.internal/federation/pools"
	"consul.internal/lan"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/enroll"
	"consul.internal/view/saved"
	"consul.internal/wan"
)

// newPools creates d's gossip pools. Their callbacks refer to components that are created later.
func (d *Daemon) newPools() *pools.Pools {
	s := d.settings
	cfg := pools.Config{
		LAN: lanConfig(s, d.nodeID), WAN: wanConfig(s, d.nodeID), NoCoordinates: s.Gossip.NoCoordinates,
		AcceptsLinks: s.TLS.InternalRPC.CertFile != "" || d.keeper != nil,
	}
	cfg.LAN.Gossip.Encryption.Managed, cfg.WAN.Gossip.Encryption.Managed = d.lanKeys, d.wanKeys
	d.guardServerPort(&cfg)
	deps := pools.Deps{
		Logger: d.log, Network: d.opts.Network, Lookup: d.opts.Lookup, Expand: configs.SystemHost().Expand,
		Paths: d.paths, Keys: d.keys,
		Services:  d.ownServices,
		ClusterID: func() string { return d.store.ClusterID() },
		Data: func() lan.Data {
			return lan.Data{Cluster: d.store.DataClusterID(), Founded: d.store.Bootstrapper().HasFounded(), Restored: d.store.State().Restored()}
		},
		Heartbeat: d.lastHeartbeat, Clock: d.opts.Clock,
		Leads: func() bool { return d.store.IsLeader() },
		Cluster: func() (id, origin string) {
			c := d.store.State().Cluster()
			return c.ID, c.Origin
		},
		Followed:    d.views.followed.Names,
		Unsynced:    func() bool { return d.present.Load() && d.local.ReportUnsynced() },
		Health:      d.reportHealth,
		Sync:        func() { d.local.SyncSoon() },
		AddressLost: d.addressLost,
		MayBeCopy:   d.mayBeCopy,
		FlushDNS:    d.flushDNS,
		ServersSet: func() {
			d.leaves.RetryAgent()
			d.noteOtherMembers()
		},
		NewServer:  func() { d.local.SyncNow() },
		GaveUp:     d.finish,
		DialGossip: func(ctx context.Context, addr string) (net.Conn, error) { return d.mux.DialGossip(ctx, addr) },
	}
	if s.AutoEncrypt.TLS {
		deps.IdentifyWithoutCertificate = func(ctx context.Context, id, addr string) *rpc.RaftStatsReply {
			return enroll.Client{Dial: d.mux.DialEnroll}.Identify(ctx, id, addr)
		}
	}
	deps.Order = func() []string { return storedOrder(d.store) }
	if !s.Server.Enabled {
		d.views.order = saved.ReadOrder(d.viewsFile("order"), d.log.Named("views"))
		deps.Order, deps.SaveOrder = d.views.order.Get, d.views.order.Put
	}
	if k := d.keeper; k != nil {
		deps.Beacon = k.HearBeacon
		deps.Sites = func() []string { return k.State().Sites }
		deps.Ledger = func() (*trust.Ledger, <-chan struct{}) {
			id := k.State()
			return id.Ledger, id.Changed
		}
		cfg.WAN.Identity.Extra[wan.TagEpoch] = fmt.Sprint(k.State().Ledger.ServerEpoch(&k.State().Self))
		deps.Enrolment = siteLedger{k}
	}
	return pools.New(cfg, deps)
}

// reportHealth answers the leader's question over gossip. An agent that is starting or leaving does not know its services.
func (d *Daemon) reportHealth(services []catalog.ServiceHash) []catalog.LocalHealth {
	if !d.present.Load() {
		return nil
	}
	return d.local.ReportHealth(services)
}

// lastHeartbeat is lan.ServerListDeps.Heartbeat. A server has no subscription in its own datacenter.
func (d *Daemon) lastHeartbeat() (cluster string, at time.Time) {
	if d.store != nil {
		return "", at
	}
	return d.views.names.LastHeartbeat()
}

// siteLedger is the lan.Enrolment of an enrolled agent.
type siteLedger struct{ keeper *identity.Keeper }

func (l siteLedger) Trusts(server string) bool {
	id := l.keeper.State()
	return id.Ledger.TrustsServer(id.Self.Site, server)
}

func (l siteLedger) Epoch() trust.Epoch {
	id := l.keeper.State()
	return id.Ledger.EpochOf(id.Self.Site)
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
