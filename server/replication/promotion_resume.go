package replication

import (
	"context"
	"fmt"

	"consul.internal/model/condition"
	"consul.internal/model/promotion"
	"go.uber.org/zap"
)

// resume makes this secondary the primary again by its own promotion, the last one of h. It has forgotten that promotion after an
// interrupted handover or the restore of an older snapshot, and first copies what its former primary has.
//
// A datacenter that has lost the promoted data stays a secondary, and resume returns promotion.NoData. It does so even if it has
// copied from the former primary since, because only an operator can choose the datacenter with the newest copies.
func (s *Replicator) resume(ctx context.Context, h promotion.History) (promotion.Refusal, error) {
	p, c := h.Last(), s.Store.State().Cluster()
	if rebuilt := c.ID != p.Cluster && c.Origin == ""; rebuilt || s.dataID() != p.DataID {
		s.promotions.lostData.Store(true)
		// Giving up the ID keeps the others from looking up tokens in copies that may be outdated.
		return promotion.NoData, s.editReplica(ctx, func(r *promotion.Replica) { r.Missing = s.allKinds() })
	}
	return "", s.paused(ctx, func() error {
		if !s.isNews(p) {
			return nil
		}
		if err := s.copyOnce(ctx); err != nil {
			s.Log.Warn("could not copy the last changes of the former primary, which saves them to a file",
				zap.String("former", s.Primary()), zap.Error(err))
		}
		return s.storePromotion(ctx, h, nil)
	})
}

// hasLostData reports whether this server leads a promoted datacenter that waits for its data.
func (s *Replicator) hasLostData() bool { return s.promotions.lostData.Load() && !s.IsPrimary() }

// lostDataProblem describes a promoted datacenter that waits for its data.
func lostDataProblem(promoted string) condition.FederationProblem {
	return condition.FederationProblem{Datacenter: promoted, Text: fmt.Sprintf(
		"%[1]s was promoted and has lost its data, so no datacenter is the primary; restore a snapshot in %[1]s, "+
			"or run in the datacenter with the newest copies: consul federation promote", promoted)}
}
