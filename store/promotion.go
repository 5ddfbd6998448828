package store

import (
	"context"

	"consul.internal/model/promotion"
	"consul.internal/store/fsm"
)

// RecordPromotion replaces the record of which datacenters were promoted to primary. A non-empty source identifies the data set
// that this datacenter replicates, and is stored in the same log entry.
func (s *Store) RecordPromotion(ctx context.Context, r *promotion.Record, source string) error {
	_, _, err := s.apply(ctx, fsm.TypePromotion, &fsm.SetPromotion{Record: *r, Source: source})
	return err
}

// RecordOwnPromotion is like RecordPromotion, for the datacenter being promoted. It also sets JumpDue, so that the DNS zone serials
// get raised: the zones may lack the former primary's last changes.
func (s *Store) RecordOwnPromotion(ctx context.Context, r *promotion.Record, source string) error {
	_, _, err := s.apply(ctx, fsm.TypePromotion, &fsm.SetPromotion{Record: *r, Source: source, JumpDue: true})
	return err
}
