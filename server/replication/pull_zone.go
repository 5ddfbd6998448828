package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
)

// noteNoZones marks DNS zones and TSIG keys as replicated. It stands in for pullZones and pullKeys while neither this datacenter
// nor the primary has a zone.
func (s *Replicator) noteNoZones(ctx context.Context) error {
	return cmp.Or(s.saveUnreplicated(ctx, promotion.Zone, zoneObjects(nil)), s.saveUnreplicated(ctx, promotion.TSIGKey, keyObjects(nil)),
		s.noteCopied(ctx, promotion.Zone, promotion.TSIGKey))
}

// primaryZones lists the primary's zones that have changed after index. If index is not 0, it blocks until there is a change.
func (s *Replicator) primaryZones(ctx context.Context, index uint64) (*rpc.ZoneListReply, error) {
	return rpc.Call(ctx, &s.source, rpc.ZoneList, &rpc.ZoneListRequest{ReadOptions: s.PrimaryReadOptions(index), Complete: true, Since: index})
}

func (s *Replicator) pullZones(ctx context.Context, index uint64) (uint64, error) {
	out, err := s.primaryZones(ctx, index)
	if err != nil {
		return 0, err
	}
	if index > 0 && s.unsavedKinds().Has(promotion.Zone) { // saveUnreplicated needs the complete list
		return s.pullZones(ctx, 0)
	}
	if err := s.saveUnreplicated(ctx, promotion.Zone, zoneObjects(out.Zones)); err != nil {
		return 0, err
	}
	_, all := s.Store.State().Zones(nil)
	unlisted := map[string]uint64{}
	for _, z := range all {
		unlisted[z.Name] = z.Sum()
	}
	var sum uint64
	for _, listed := range out.Zones {
		delete(unlisted, listed.Name)
		sum += listed.Sum
	}
	for name, own := range unlisted {
		if index > 0 {
			sum += own
		} else if err := s.deleteZoneCopy(ctx, name); err != nil {
			return 0, err
		}
	}
	if index > 0 && sum != out.Sum { // a zone was deleted, or the primary was restored
		return s.pullZones(ctx, 0)
	}
	var failed error // a zone that fails does not hold up the others
	for _, listed := range out.Zones {
		err := s.copyZone(ctx, listed)
		if errors.Is(err, dnszone.ErrOtherBase) { // a late write from a cancelled pull has changed the zone, so retry
			err = s.copyZone(ctx, listed)
		}
		if err == nil {
			continue
		}
		failed = cmp.Or(failed, fmt.Errorf("could not copy DNS zone %s: %w", dnszone.Display(listed.Name), err))
		if ctx.Err() != nil || errors.Is(err, fault.Unavailable) || errors.Is(err, fault.NoRoute) || errors.Is(err, fault.NoLeader) {
			break
		}
	}
	if failed != nil {
		return 0, errors.Join(failed, s.noteMissing(ctx, promotion.Zone))
	}
	return out.Index, nil
}

// deleteZoneCopy deletes a replicated zone. This also deletes the zone's TSIG keys, so any unreplicated keys are saved to a file
// first.
func (s *Replicator) deleteZoneCopy(ctx context.Context, name string) error {
	if s.unsavedKinds().Has(promotion.TSIGKey) {
		if _, err := s.pullKeys(ctx, 0); err != nil {
			return err
		}
	}
	return s.writeZoneCopy(ctx, func() (uint64, error) { return s.Store.DeleteZone(ctx, name) })
}

// copyZone brings the local replica of a zone up to date with the primary.
func (s *Replicator) copyZone(ctx context.Context, listed dnszone.Info) error {
	_, have := s.Store.State().Zone(nil, listed.Name)
	if have.Sum() == listed.Sum {
		return s.copySource(ctx, have, listed)
	}
	p, _, err := rpc.FetchZone(ctx, &s.source, s.PrimaryReadOptions(0), listed.Name, have)
	if errors.Is(err, fault.NotFound) { // deleted meanwhile, which the next list shows
		return nil
	}
	if err != nil || p.Sum == have.Sum() {
		return err
	}
	return s.writeZoneCopy(ctx, func() (uint64, error) { return s.Store.PatchZone(ctx, p) })
}

// copySource replicates the settings and transfer status of a secondary DNS zone. These can differ from the primary datacenter's
// even if the zone's fingerprints match. The fingerprint covers them only through ModifyIndex, and a restored primary can reuse an
// index.
func (s *Replicator) copySource(ctx context.Context, have *dnszone.Zone, listed dnszone.Info) error {
	if listed.Settings.Type() != dnszone.Secondary || (have.Settings.Same(listed.Settings) && reflect.DeepEqual(have.Copy, listed.Copy)) {
		return nil
	}
	p := &dnszone.Patch{Head: listed.Head, Base: listed.Sum, Sum: listed.Sum}
	return s.writeZoneCopy(ctx, func() (uint64, error) { return s.Store.PatchZone(ctx, p) })
}

func (s *Replicator) writeZoneCopy(ctx context.Context, write func() (uint64, error)) error {
	unlock, err := s.deps.Zones.LockZones(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	_, err = write()
	return err
}
