package replication

import (
	"context"
	"sync/atomic"

	"consul.internal/internal/fault"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
)

// A primary can hold the expected data and still lack objects: it may have been rebuilt from a snapshot, be another datacenter,
// or run on earlier copies of its disks. Each reply therefore names the cluster and its raft index.

// progress is the highest raft index that a leader has seen in the replies of its primary. Each setback starts a new one.
type progress struct {
	cluster string
	index   atomic.Uint64
}

// noteReply checks where a reply comes from. The progress and its index are those from before the request.
func (p *Source) noteReply(ctx context.Context, meta *rpc.ReadMeta, before *progress, index uint64) error {
	if !p.s.Store.IsLeader() {
		return nil
	}
	cluster := meta.DataCluster
	if cluster == "" { // a server of release 0.3.0 has answered or relayed
		stats, err := rpc.Call(ctx, p.s.Remote, rpc.RaftStats, &rpc.RaftStatsRequest{Target: rpc.Target{Datacenter: p.s.Primary()}})
		if err != nil {
			return err
		}
		cluster = stats.ClusterID
	}
	if err := p.noteCluster(ctx, cluster); err != nil || meta.DataIndex == 0 {
		return err
	}
	if before != nil && before.cluster == cluster && meta.DataIndex >= index {
		for seen := before.index.Load(); seen < meta.DataIndex && !before.index.CompareAndSwap(seen, meta.DataIndex); {
			seen = before.index.Load()
		}
		return nil
	}
	done, err := p.deciding.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	if p.progress.Load() != before { // another reply has shown the same
		return nil
	}
	if before != nil && before.cluster == cluster {
		if err := p.s.editReplica(ctx, func(r *promotion.Replica) { p.s.changePrimary(r, cluster) }); err != nil {
			return err
		}
	}
	next := &progress{cluster: cluster}
	next.index.Store(meta.DataIndex)
	p.progress.Store(next)
	return nil
}

// noteCluster records which cluster has answered as the primary.
func (p *Source) noteCluster(ctx context.Context, cluster string) error {
	s := p.s
	known := s.replica().Cluster
	if cluster == "" || cluster == known {
		return nil
	}
	if known != "" && s.PromotionsInForce() != nil { // a promoted datacenter that was rebuilt may be a secondary
		primary, err := p.ask(ctx)
		if err != nil {
			return err
		}
		if primary.Datacenter != s.Primary() {
			return fault.Newf(fault.Unavailable, "%s", lostDataProblem(s.Primary()).Text)
		}
	}
	return s.editReplica(ctx, func(r *promotion.Replica) {
		if r.Cluster != "" && r.Cluster != cluster {
			s.changePrimary(r, cluster)
		}
		r.Cluster = cluster
	})
}

// noteLoss marks the copies as unsaved if the primary has lost its data, and its former cluster is not known. A restore would
// otherwise look like no change. A new leader does not know that cluster while some servers are too old to store it.
func (p *Source) noteLoss(ctx context.Context) error {
	if r := p.s.replica(); r.Cluster != "" || len(r.Unsaved) > 0 || !p.s.Store.IsLeader() {
		return nil
	}
	return p.s.editReplica(ctx, func(r *promotion.Replica) { p.s.changePrimary(r, "") })
}

// changePrimary makes each replication save its differences from the given cluster before it replaces anything.
func (s *Replicator) changePrimary(r *promotion.Replica, cluster string) {
	held := s.heldKinds()
	if record := s.PromotionRecord(); record != nil && record.Unsaved { // its deletions count too
		held = held.With(s.unsavedKinds()...)
	}
	r.Change(cluster, held, s.PromotionsInForce().Last())
	s.unreplicated.begin()
}
