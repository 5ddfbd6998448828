package server

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
)

// recordPromotion stores a record of promotions. If it has a new promotion of this datacenter, the serials of the DNS zones jump.
func (s *Server) recordPromotion(ctx context.Context, r *promotion.Record, source string) error {
	last := r.Last()
	promoted := last.Datacenter == s.cfg.Datacenter && last.Compare(s.promotionRecord().Last()) != 0
	if !promoted || !s.hasZones() {
		return s.store.RecordPromotion(ctx, r, source)
	}
	unlock, err := s.lockZones(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := s.store.RecordOwnPromotion(ctx, r, source); err != nil {
		return err
	}
	_ = s.jumpIfDue(ctx) // the promotion stands; JumpSerials tries again, and logs a failure
	return nil
}

// jumpIfDue raises the serials of the DNS zones if a promotion or a recovery has left that to do. The caller has the turn to write
// zones. A secondary datacenter keeps the primary's serials.
func (s *Server) jumpIfDue(ctx context.Context) error {
	if !s.store.JumpDue(nil) {
		return nil
	}
	if s.isPrimary() {
		if err := s.store.JumpSerials(ctx, time.Now()); err != nil {
			return err
		}
	}
	return s.store.EndJump(ctx)
}

// JumpSerials makes the jumps that are due without waiting for a write to a DNS zone, until ctx is done. It runs on the leader.
func (s *Server) JumpSerials(ctx context.Context) {
	for ctx.Err() == nil {
		if ws := memdb.NewWatchSet(); !s.store.JumpDue(ws) {
			_ = ws.WatchCtx(ctx) // the loop checks ctx
			continue
		}
		unlock, err := s.lockZones(ctx) // it calls jumpIfDue
		if err == nil {
			unlock()
		} else if sleep.For(ctx, retryMin) {
			s.deps.Log.Warn("could not raise the serial numbers of the DNS zones after a promotion or a recovery; retrying", zap.Error(err))
		}
	}
}

// askToOvertake lets the primary's serial jump above that of our version of a zone, which is about to be replaced. Two primaries
// that could not reach each other have jumped from the same number, and a secondary name server may have either's records.
func (s *Server) askToOvertake(ctx context.Context, ours *dnszone.Zone) error {
	in := &rpc.ZoneSourceRequest{Target: s.primaryReadOptions(0).Target, Zone: ours.Name, Above: ours.Mark()}
	_, err := rpc.Call(ctx, &s.source, rpc.ZoneOvertake, in)
	if errors.Is(err, fault.Denied) || errors.Is(err, fault.NotFound) { // the latter from release 0.3.0
		s.deps.Log.Warn("the primary has not raised the serial of a DNS zone above this datacenter's; force a transfer at its secondary name servers",
			zap.String("zone", dnszone.Display(ours.Name)), zap.Error(err))
		return nil
	}
	return err
}

// overtake serves rpc.ZoneOvertake.
func (s zoneOps) overtake(ctx context.Context, in *rpc.ZoneSourceRequest, _ *warning.List) error {
	unlock, err := s.lockZones(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if z := s.storedZone(in.Zone); z != nil && z.Collides(in.Above) && s.isPrimary() {
		_, err = s.store.PatchZone(ctx, z.JumpPatch(s.store.Index()+1, time.Now(), in.Above))
	}
	return err
}
