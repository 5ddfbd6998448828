package daemon

import (
	"context"
	"fmt"
	"iter"
	"net"

	"consul.internal/configs"
	"consul.internal/federation/pools"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
	"consul.internal/wan"
)

// newPools creates d's gossip pools. Their callbacks refer to components that are created later.
func (d *Daemon) newPools() *pools.Pools {
	s := d.settings
	cfg := pools.Config{
		LAN: lanConfig(s, d.nodeID), WAN: wanConfig(s, d.nodeID), DataDir: s.Paths.DataDir, NoCoordinates: s.Gossip.NoCoordinates,
		AcceptsLinks: s.TLS.InternalRPC.CertFile != "" || d.keeper != nil,
	}
	cfg.LAN.Gossip.Encryption.Managed, cfg.WAN.Gossip.Encryption.Managed = d.lanKeys, d.wanKeys
	deps := pools.Deps{
		Logger: d.log, Network: d.opts.Network, Lookup: d.opts.Lookup, Expand: configs.SystemHost().Expand,
		Paths:     d.paths,
		Services:  d.ownServices,
		ClusterID: func() string { return d.store.ClusterID() },
		Leads:     func() bool { return d.store.IsLeader() },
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
	if k := d.keeper; k != nil {
		deps.Beacon = k.HearBeacon
		deps.Sites = func() []string { return k.State().Sites }
		deps.Ledger = func() (*trust.Ledger, <-chan struct{}) {
			id := k.State()
			return id.Ledger, id.Changed
		}
		cfg.WAN.Identity.Extra[wan.TagEpoch] = fmt.Sprint(k.State().Ledger.ServerEpoch(&k.State().Self))
		deps.Trusts = func(server string) bool { return k.State().Ledger.TrustsServer(k.State().Self.Site, server) }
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
