package server

import (
	"context"
	"fmt"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
)

// resumeInterval is the pause between the attempts of a promoted datacenter to get its lost data back.
const resumeInterval = 10 * time.Second

// resume makes this secondary the primary again by its own promotion, the last one of h. It has forgotten that promotion after an
// interrupted handover, the restore of an older snapshot, or the loss of its disks. It first copies what its former primary has.
// Unless it then holds the promoted data, it stays a secondary and returns promotion.NoData.
func (s *Server) resume(ctx context.Context, h promotion.History) (refusal promotion.Refusal, err error) {
	p, memory := h.Last(), &s.promotions
	if at := memory.lostData.Load(); at != nil && time.Since(*at) < resumeInterval && s.dataID() != p.DataID {
		return promotion.NoData, nil
	}
	err = s.paused(ctx, func() error {
		if !s.isNews(p) {
			return nil
		}
		copyErr := s.copyFromFormer(ctx, p)
		if s.dataID() == p.DataID { // the former primary saves what a failed copy has missed
			return s.storePromotion(ctx, h, copyErr == nil)
		}
		if ctx.Err() != nil {
			return fault.With(fault.Unavailable, context.Cause(ctx))
		}
		memory.lostData.Store(new(time.Now()))
		refusal = promotion.NoData
		return nil
	})
	return refusal, err
}

// copyFromFormer copies everything from the former primary, if that holds the data of p. The caller has paused the duties.
func (s *Server) copyFromFormer(ctx context.Context, p promotion.Promotion) error {
	out, err := s.sendPromotions(ctx, s.primary(), &rpc.ExchangeRequest{})
	if err != nil {
		return err
	}
	if out.DataID != p.DataID {
		return errOtherData(s.primary())
	}
	if err := s.source.verify(ctx); err != nil {
		return err
	}
	return s.copyOnce(ctx)
}

// hasLostData reports whether this server leads a promoted datacenter that waits for its data.
func (s *Server) hasLostData() bool { return s.promotions.lostData.Load() != nil && !s.isPrimary() }

// lostDataProblem describes a promoted datacenter that waits for its data.
func lostDataProblem(promoted string) rpc.FederationProblem {
	return rpc.FederationProblem{Datacenter: promoted, Text: fmt.Sprintf(
		"%[1]s was promoted and has lost its data, so no datacenter is the primary; restore a snapshot in %[1]s, give its servers a "+
			"replication token so that it copies the data back, or run in a datacenter that has the copies: consul federation promote",
		promoted)}
}
