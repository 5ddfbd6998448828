package daemon

import (
	"iter"
	"math"

	"consul.internal/configs"
	"consul.internal/federation/pools"
	"consul.internal/store"
	"go.uber.org/zap"
)

// newPools creates d's gossip pools. Their callbacks refer to components that are created later.
func (d *Daemon) newPools() *pools.Pools {
	s := d.settings
	cfg := pools.Config{
		LAN: lanConfig(s, d.nodeID), WAN: wanConfig(s, d.nodeID), DataDir: s.Paths.DataDir, NoCoordinates: s.Gossip.NoCoordinates,
	}
	return pools.New(cfg, pools.Deps{
		Logger: d.log, Network: d.opts.Network, Lookup: d.opts.Lookup, Expand: configs.SystemHost().Expand,
		Services:   d.ownServices,
		ClusterID:  func() string { return d.store.ClusterID() },
		Followed:   d.views.followed.AddNames,
		Unsynced:   func() bool { return d.present.Load() && d.local.ReportUnsynced() },
		ServersSet: func() { d.leaves.RetryAgent() },
		NewServer:  func() { d.local.SyncNow() },
		GaveUp:     d.finish,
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

// raftCandidates returns the servers in the LAN pool as candidates for raft membership.
func (d *Daemon) raftCandidates() []store.Candidate {
	servers := d.pools.Servers()
	out := make([]store.Candidate, 0, len(servers))
	for _, sv := range servers {
		out = append(out, store.Candidate{
			ID: sv.ID, Name: sv.Name, Address: sv.Addr.String(), Expect: sv.Expect, Version: sv.Build,
			Status: sv.Status.String(), ClusterID: sv.Cluster, NonVoter: sv.NonVoter,
			Level: uint16(min(max(sv.Level, 0), math.MaxUint16)), Restore: sv.Restore,
		})
	}
	return out
}

// forgetServer removes a server from the gossip pool after autopilot has removed it from
// raft.
func (d *Daemon) forgetServer(sv store.Candidate) {
	if pool := d.pools.LAN(); pool != nil {
		if err := pool.ForceLeave(sv.Name, false); err != nil {
			d.log.Warn("could not remove a dead server from the gossip pool; use consul force-leave",
				zap.String("server", sv.Name), zap.Error(err))
		}
	}
}
