package replication

import (
	"context"

	"consul.internal/model/condition"
	"consul.internal/model/promotion"
	"go.uber.org/zap"
)

// resume handles a secondary that learns of its own promotion, which is the last entry of h. A datacenter can forget its promotion
// after an interrupted handover or the restore of an older snapshot. resume replicates from the former primary once more, and then
// makes this datacenter the primary.
//
// If this datacenter has lost its data since the promotion, it stays a secondary, and resume returns promotion.NoData. Having
// replicated the data again does not change that, because only an operator can choose the datacenter with the newest data.
func (s *Replicator) resume(ctx context.Context, h promotion.History) (promotion.Refusal, error) {
	p, c := h.Last(), s.Store.State().Cluster()
	if rebuilt := c.ID != p.Cluster && c.Origin == ""; rebuilt || s.dataID() != p.DataID {
		s.promotions.lostData.Store(true)
		// Mark all kinds as missing, so that this datacenter stops claiming to hold the primary's data (see dataID). Other
		// datacenters must not resolve tokens against these possibly outdated replicas.
		return promotion.NoData, s.editReplica(ctx, func(r *promotion.Replica) { r.Missing = s.allKinds() })
	}
	return "", s.paused(ctx, func() error {
		if !s.supersedes(p) {
			return nil
		}
		if err := s.copyOnce(ctx); err != nil {
			s.Log.Warn("could not copy the last changes of the former primary, which saves them to a file",
				zap.String("former", s.Primary()), zap.Error(err))
		}
		return s.storePromotion(ctx, h, nil)
	})
}

// hasLostData reports whether this server leads a datacenter that was promoted and has since lost its data.
func (s *Replicator) hasLostData() bool { return s.promotions.lostData.Load() && !s.IsPrimary() }

// lostDataProblem returns the problem report for a promoted datacenter that has lost its data.
func lostDataProblem(promoted string) condition.FederationProblem {
	return condition.FederationProblem{
		Code: condition.PrimaryLostData.Code, Value: promoted, Datacenter: promoted,
		Text: promoted + " was promoted and has lost its data, so no datacenter is the primary",
	}.Advising("; restore a snapshot in %s, or run in the datacenter with the newest copies: consul federation promote", promoted)
}
