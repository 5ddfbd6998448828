package store

import (
	"context"

	"consul.internal/model/capability"
	"consul.internal/model/promotion"
	"consul.internal/store/fsm"
)

// RecordPromotion replaces the record of promotions. Unless source is "", the same log entry stores it as the ID of the
// data that this datacenter copies.
func (s *Store) RecordPromotion(ctx context.Context, r *promotion.Record, source string) error {
	_, _, err := s.apply(ctx, fsm.TypePromotion, &fsm.SetPromotion{Record: *r, Source: source})
	return err
}

// RecordOwnPromotion is RecordPromotion for the promoted datacenter, whose DNS zones may lack the former primary's last changes. It
// makes JumpDue true on all servers, or only on this one while a server runs release 0.3.0.
func (s *Store) RecordOwnPromotion(ctx context.Context, r *promotion.Record, source string) error {
	level := s.continuityOr(capability.First)
	c := &fsm.SetPromotion{Record: *r, Source: source, JumpDue: level == capability.Continuity}
	if !c.JumpDue {
		s.jumpDue.Store(true)
	}
	_, _, err := s.applyAtLeast(ctx, level, fsm.TypePromotion, c)
	return err
}
