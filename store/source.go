package store

import (
	"context"

	"consul.internal/model/promotion"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

// RecordSource stores the ID of the data set (ACLs and config entries) that this datacenter replicates from its primary.
func (s *Store) RecordSource(ctx context.Context, id string) error {
	_, _, err := s.apply(ctx, fsm.TypeCluster, fsm.InitCluster{Source: id})
	return err
}

// RecordReplica stores this datacenter's replication record.
func (s *Store) RecordReplica(ctx context.Context, r *promotion.Replica) error {
	_, _, err := s.apply(ctx, fsm.TypeCluster, fsm.InitCluster{Replica: r})
	return err
}

// RuleOutRestore records that no snapshot of a previous cluster will be restored into this cluster.
func (s *Store) RuleOutRestore(ctx context.Context) error {
	if s.State().Cluster().Epoch > 0 {
		return nil
	}
	_, _, err := s.apply(ctx, fsm.TypeCluster, fsm.InitCluster{NoRestore: true})
	return err
}

// restoredInto returns the cluster record to use after a restore. now is the current record, and saved is the archive's. The result
// preserves saved.DataID.
func restoredInto(now, saved state.Cluster) state.Cluster {
	c := saved
	c.ID, c.Expect, c.Epoch = now.ID, now.Expect, max(now.Epoch, saved.Epoch)+1
	c.Origin, c.Source, c.Restoring, c.Removed = "", "", nil, now.Removed
	if now.Restoring != nil {
		c.Epoch = max(c.Epoch, now.Restoring.Epoch+1)
	}
	if now.Promotion.Last().Compare(saved.Promotion.Last()) >= 0 { // a restore does not undo a promotion
		c.Promotion = now.Promotion
	}
	if origin := saved.FirstID(); origin != now.ID {
		c.Origin = origin
	}
	c.Source = saved.Source
	if c.Source == "" && saved.FirstID() == now.FirstID() {
		c.Source = now.Source // the archive is this datacenter's own, taken before Source was recorded
	}
	return c
}
