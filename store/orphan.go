package store

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/rpc"
	"consul.internal/store/disklog"
)

// orphanInterval is how often a server with an unfinished bootstrap checks whether the other servers
// have formed a different cluster.
const orphanInterval = time.Second

// watchOrphan recovers from an interrupted bootstrap: this server was cut off after bootstrapping a cluster but before receiving
// any vote, and the other servers have since formed a different cluster. Rather than request votes forever, it discards its own
// cluster and joins theirs.
//
// No data is lost. Let S be the servers in the interrupted bootstrap:
//
//   - Only the coordinator bootstraps raft, so no other log has an entry from the discarded cluster.
//   - A server with an empty log never becomes a candidate. So only this server could lead that cluster, and only with votes from a
//     majority of S.
//   - This server never was the leader, because a new leader appends an entry, and its log ends with the bootstrap entry.
//   - It never will be, because too many servers in S belong to the other cluster for the rest to form a majority. Those servers
//     have the other cluster's log and reject messages with the discarded cluster's ID. They cannot have voted for this server
//     after joining or pledging to the other cluster (see pledge.go).
//   - This server's earlier promises became void when it pledged itself to S, and it has made none since.
func (f *Bootstrapper) watchOrphan(ctx context.Context, n *node, on raftDeps) {
	tick := time.NewTicker(orphanInterval)
	defer tick.Stop()
	for n.LastIndex() == 1 && n.CommitIndex() == 0 {
		if other := f.competingCluster(ctx, n); other != "" {
			f.s.logger.Warn("the other servers have bootstrapped another cluster while this server was cut off; "+
				"it discards its own empty one and joins them", zap.String("cluster", other))
			if err := f.reset(ctx, on, nil); err != nil && ctx.Err() == nil {
				f.s.fail(fmt.Errorf("could not discard the cluster that this server has bootstrapped alone: %w", err))
			}
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// competingCluster returns the ID of another cluster that has made this server's bootstrap
// impossible, or "".
func (f *Bootstrapper) competingCluster(ctx context.Context, n *node) string {
	if f.acquire(ctx) != nil {
		return ""
	}
	v := f.promise
	f.release()
	if v.Pledge == nil || v.Pledge.Ballot.By != f.s.cfg.NodeID || n.State() == raft.Leader {
		return "" // this server was not the coordinator; it only received the bootstrap entry
	}
	competing := false // ask the servers only if the gossip pool shows another cluster
	for _, c := range f.s.deps.Pool() {
		competing = competing || (c.Status == "alive" && c.ClusterID != "" && c.ClusterID != v.Pledge.ClusterID)
	}
	if !competing {
		return ""
	}
	var ids []string
	for _, m := range v.Pledge.Set {
		ids = append(ids, m.ID)
	}
	// A ballot of round 0 is below all others, so the request changes nothing.
	return majorityElsewhere(*v.Pledge, f.askAll(ctx, ids, &rpc.PledgeRequest{}))
}

// majorityElsewhere checks whether the servers in the bootstrap pledge p can still form a majority. If too many of them have joined
// another cluster, it returns that cluster's ID. If not, it returns "".
func majorityElsewhere(p rpc.Pledge, replies map[string]rpc.PledgeReply) string {
	gone, other := 0, ""
	for _, m := range p.Set {
		r := replies[m.ID]
		elsewhere := r.Taken && r.ClusterID != "" && r.ClusterID != p.ClusterID
		if !elsewhere || (other != "" && r.ClusterID != other) {
			continue
		}
		gone, other = gone+1, r.ClusterID
	}
	if len(p.Set)-gone >= len(p.Set)/2+1 {
		return ""
	}
	return other
}

// reset stops raft, deletes its data and starts it again over the same transport. If rescue is not nil, it runs between the stop
// and the deletion, and its error prevents the deletion.
func (f *Bootstrapper) reset(ctx context.Context, on raftDeps, rescue func(*node) error) error {
	if err := f.acquire(ctx); err != nil {
		return err
	}
	defer f.release()
	s := f.s
	old := s.node.Load()
	if err := old.retire(); err != nil {
		return err
	}
	s.node.Store(nil)
	s.lease.forget()
	if rescue != nil {
		if err := rescue(old); err != nil {
			return err
		}
	}
	d := newGuard(s)
	on.transport = d
	if err := f.startEmpty(on); err != nil {
		return err
	}
	if n := s.node.Load(); s.ctx.Err() != nil {
		return n.stop() // Close ran before raft was started
	}
	return nil
}

func (f *Bootstrapper) startEmpty(on raftDeps) error {
	s := f.s
	if s.disk != nil {
		if err := s.disk.closeLog(); err != nil {
			return err
		}
		if err := s.disk.wipe(); err != nil {
			return err
		}
		return s.rejoinAsNew(on)
	}
	s.nonCommands = &disklog.NonCommands{}
	mem := disklog.Memory{InmemStore: raft.NewInmemStore(), NonCommands: s.nonCommands}
	on.logs, on.stable, on.snaps = mem, mem, raft.NewInmemSnapshotStore()
	f.promise = promise{}
	f.updateClusterID()
	s.cfg.Bootstrap, s.cfg.Expect = false, 0
	on.hideReset(s)
	if err := s.fsm.Reset(); err != nil {
		return err
	}
	return s.start(on, replayResult{})
}
