package zoneops

import (
	"context"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/internal/warning"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"
)

// RecordPromotion stores a promotion record. If the record newly promotes the local datacenter, it also raises the serials of all
// DNS zones past any that lost changes may have used.
func (s *Ops) RecordPromotion(ctx context.Context, r *promotion.Record, source string) error {
	last := r.Last()
	promoted := last.Datacenter == s.Config.Datacenter && last.Compare(s.PromotionRecord().Last()) != 0
	if !promoted || !s.HasZones() {
		return s.Store.RecordPromotion(ctx, r, source)
	}
	unlock, err := s.LockZones(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := s.Store.RecordOwnPromotion(ctx, r, source); err != nil {
		return err
	}
	_ = s.jumpIfDue(ctx) // the promotion stands; JumpSerials tries again, and logs a failure
	return nil
}

// jumpIfDue raises the serials of all DNS zones if a promotion or a recovery may have lost changes (Store.JumpDue). A secondary
// datacenter only clears that flag, because it replicates the primary's serials. The caller holds s.commitLock.
func (s *Ops) jumpIfDue(ctx context.Context) error {
	if !s.Store.JumpDue(nil) {
		return nil
	}
	if s.IsPrimary() {
		if err := s.Store.JumpSerials(ctx, time.Now()); err != nil {
			return err
		}
	}
	return s.Store.EndJump(ctx)
}

// JumpSerials applies pending serial jumps, which would otherwise wait for the next write to a DNS zone. It runs on the leader
// until ctx is done.
func (s *Ops) JumpSerials(ctx context.Context) {
	for ctx.Err() == nil {
		if ws := memdb.NewWatchSet(); !s.Store.JumpDue(ws) {
			_ = ws.WatchCtx(ctx) // the loop checks ctx
			continue
		}
		unlock, err := s.LockZones(ctx) // LockZones calls jumpIfDue
		if err == nil {
			unlock()
		} else if sleep.For(ctx, backend.RetryMin) {
			s.Log.Warn("could not raise the serial numbers of the DNS zones after a promotion or a recovery; retrying", zap.Error(err))
		}
	}
}

// overtake serves rpc.ZoneOvertake. It raises a zone's serial above in.Above, the serial at a former primary datacenter. It does
// nothing if the zone's serial is already far enough ahead.
func (s *Ops) overtake(ctx context.Context, in *rpc.ZoneSourceRequest, _ *warning.List) error {
	unlock, err := s.LockZones(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if z := s.storedZone(in.Zone); z != nil && z.Collides(in.Above) && s.IsPrimary() {
		_, err = s.Store.PatchZone(ctx, z.JumpPatch(s.Store.Index()+1, time.Now(), in.Above))
	}
	return err
}

// HasZones reports whether this datacenter has a DNS zone or a TSIG key.
func (s *Ops) HasZones() bool {
	_, zones := s.Store.State().Zones(nil)
	_, keys := s.Store.State().TSIGKeys(nil)
	return len(zones)+len(keys) > 0
}
