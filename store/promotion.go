package store

import (
	"context"

	"consul.internal/model/capability"
	"consul.internal/model/promotion"
	"consul.internal/store/fsm"
)

// RecordPromotion replaces the promotion record. If source is not "", the same log entry stores it as the data ID that this
// datacenter replicates.
func (s *Store) RecordPromotion(ctx context.Context, r *promotion.Record, source string) error {
	_, _, err := s.apply(ctx, fsm.TypePromotion, &fsm.SetPromotion{Record: *r, Source: source})
	return err
}

// RecordOwnPromotion is like RecordPromotion, for the datacenter being promoted. Its DNS zones may lack the former primary's last
// changes, so it also makes JumpDue true. While any server runs release 0.3.0, that flag is set only in this server's memory.
func (s *Store) RecordOwnPromotion(ctx context.Context, r *promotion.Record, source string) error {
	level := s.continuityOr(capability.First)
	c := &fsm.SetPromotion{Record: *r, Source: source, JumpDue: level == capability.Continuity}
	if !c.JumpDue {
		s.jumpDue.Store(true)
	}
	_, _, err := s.applyAtLeast(ctx, level, fsm.TypePromotion, c)
	return err
}
