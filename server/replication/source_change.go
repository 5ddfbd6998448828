package replication

import (
	"context"
	"sync"

	"consul.internal/internal/fault"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
)

// A primary can have the expected data ID and still lack objects: it may have been rebuilt from a snapshot, be a newly promoted
// datacenter, or run on older copies of its disks. To detect this, each reply includes the cluster ID and the raft index.

// progress tracks the highest raft index seen in the primary's replies. It is replaced when the primary's cluster changes or its
// index goes backwards.
type progress struct {
	cluster string
	mu      sync.Mutex
	seen    position
}

// position holds the primary's raft index, and the index and time at which its current leader took over; see rpc.ReadMeta.
type position struct {
	index, since uint64
	reign        int64
}

// follows reports whether p continues the log of an earlier reply. A higher index does not prove that, because the index grows
// again after a rollback. A new leader must therefore also have taken over at or after the earlier index.
func (p position) follows(earlier position) bool {
	sameLeader := p.reign == earlier.reign || p.reign == 0 || earlier.reign == 0
	return p.index >= earlier.index && (sameLeader || p.since >= earlier.index)
}

// advance notes a position of the same log, and returns the latest one.
func (p *progress) advance(to position) position {
	p.mu.Lock()
	defer p.mu.Unlock()
	if to.index >= p.seen.index {
		p.seen = to
	}
	return p.seen
}

// noteReply checks whether a reply shows that the primary's cluster has changed or its raft index has gone backwards. before and
// seen are the values of p.progress from before the request was sent.
func (p *Source) noteReply(ctx context.Context, meta *rpc.ReadMeta, before *progress, seen position) error {
	if !p.s.Store.IsLeader() {
		return nil
	}
	cluster := meta.DataCluster
	if cluster == "" { // without it, a rebuilt primary would go unnoticed
		return errOldPrimary(p.s.Primary())
	}
	if err := p.noteCluster(ctx, cluster); err != nil || meta.DataIndex == 0 {
		return err
	}
	now := position{meta.DataIndex, meta.DataSince, meta.DataReign}
	if before != nil && before.cluster == cluster && now.follows(seen) {
		before.advance(now)
		return nil
	}
	done, err := p.deciding.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	if latest := p.progress.Load(); latest != before { // a concurrent reply has already handled the change
		if latest != nil && latest.cluster == cluster && now.follows(latest.advance(position{})) {
			latest.advance(now)
		}
		return nil
	}
	if before != nil && before.cluster == cluster {
		if err := p.s.editReplica(ctx, func(r *promotion.Replica) { p.s.changePrimary(r, cluster) }); err != nil {
			return err
		}
	}
	p.progress.Store(&progress{cluster: cluster, seen: now})
	return nil
}

// noteCluster records which cluster has answered as the primary.
func (p *Source) noteCluster(ctx context.Context, cluster string) error {
	s := p.s
	known := s.replica().Cluster
	if cluster == "" || cluster == known {
		return nil
	}
	if known != "" && s.PromotionsInForce() != nil {
		// The primary's cluster ID has changed. If it was rebuilt, it may have forgotten its promotion and be a secondary again.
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

// noteLoss handles a primary that has lost its data. Normally noteCluster detects the later restore by a change of cluster ID. The
// data of an early release lacks the previous ID. In that case noteLoss marks the local objects right
// away, so that they are saved to a file before replication overwrites them.
func (p *Source) noteLoss(ctx context.Context) error {
	if r := p.s.replica(); r.Cluster != "" || len(r.Unsaved) > 0 || !p.s.Store.IsLeader() {
		return nil
	}
	return p.s.editReplica(ctx, func(r *promotion.Replica) { p.s.changePrimary(r, "") })
}

// changePrimary records in r that cluster is now the primary. Each replication loop must then save the local objects that differ
// from the primary's before it overwrites them.
func (s *Replicator) changePrimary(r *promotion.Replica, cluster string) {
	held := s.heldKinds()
	if record := s.PromotionRecord(); record != nil && record.Unsaved { // a former primary must save its deletions too
		held = held.With(s.unsavedKinds()...)
	}
	r.Change(cluster, held, s.PromotionsInForce().Last())
	s.unreplicated.begin()
}
