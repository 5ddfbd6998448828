package store

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/capability"
	"consul.internal/model/dnszone"
	"consul.internal/store/fsm"
)

// zonePartTimeout limits the write of each part of a patch. The whole patch may take longer than other writes.
const zonePartTimeout = 10 * time.Second

// PatchZone creates or changes a DNS zone, and returns the index of the last log entry written. A large patch takes several
// entries, so the caller must not write any other zone meanwhile.
func (s *Store) PatchZone(ctx context.Context, p *dnszone.Patch) (index uint64, err error) {
	return s.UpdateZone(ctx, p, nil)
}

// UpdateZone is like PatchZone, but also stores the receipt of a DNS UPDATE message in the patch's last log entry. Either p or r
// may be nil.
func (s *Store) UpdateZone(ctx context.Context, p *dnszone.Patch, r *dnszone.Receipt) (index uint64, err error) {
	least := capability.Zones
	if p != nil && p.Head.Settings.Type() != dnszone.Writable {
		// Secondary and forwarded zones need a higher capability level. Below that level, fsm.Trim would make the zone writable.
		least = capability.Continuity
	}
	if err := s.RequireLevel(least); err != nil {
		return 0, err
	}
	level, parts := s.continuityOr(capability.Zones), []*dnszone.Patch{nil}
	if p != nil {
		parts = p.Parts()
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		c := &fsm.ChangeZone{Patch: parts[i], Part: i, More: i < len(parts)-1}
		if !c.More {
			c.Receipt = r
		}
		index, err = s.changeZone(ctx, level, c)
	}
	return index, err
}

// DeleteZone deletes a DNS zone. It does not check that all servers support zones, because a stored zone already requires that
// support. The caller must therefore delete only zones that exist.
func (s *Store) DeleteZone(ctx context.Context, name string) (uint64, error) {
	level := s.continuityOr(capability.Zones)
	return s.changeZone(ctx, level, &fsm.ChangeZone{Delete: name, Remember: level == capability.Continuity})
}

// JumpDue reports whether the serials of the DNS zones must be raised, because a promotion or a recovery may have lost changes. It
// stays true until EndJump is called. It watches for a promotion through ws, which may be nil.
func (s *Store) JumpDue(ws memdb.WatchSet) bool {
	return s.state.JumpDue(ws) || s.jumpDue.Load() || (s.disk != nil && s.disk.recovered.Load())
}

// EndJump records that the pending serial jump is done, so that JumpDue returns false.
func (s *Store) EndJump(ctx context.Context) error {
	if s.state.JumpDue(nil) {
		ctx, cancel := context.WithTimeout(ctx, zonePartTimeout)
		defer cancel()
		if _, _, err := s.applyAtLeast(ctx, capability.Continuity, fsm.TypeCluster, fsm.InitCluster{Jumped: true}); err != nil {
			return err
		}
	}
	s.jumpDue.Store(false)
	if s.disk != nil {
		s.disk.recovered.Store(false)
	}
	return nil
}

// JumpSerials raises each DNS zone's serial above any serial that lost changes may have used, with one write per zone. It skips
// secondary zones. The caller must not write any zone meanwhile.
func (s *Store) JumpSerials(ctx context.Context, now time.Time) error {
	_, all := s.state.Zones(nil)
	level := s.continuityOr(capability.Zones)
	for _, z := range all {
		if z.Settings.Type() == dnszone.Secondary {
			continue
		}
		p := z.JumpPatch(s.Index()+1, now, dnszone.Mark{})
		if _, err := s.changeZone(ctx, level, &fsm.ChangeZone{Patch: p}); err != nil {
			return fmt.Errorf("could not raise the serial number of DNS zone %s: %w", dnszone.Display(z.Name), err)
		}
	}
	return nil
}

// changeZone writes c, assuming that all servers support the given capability level. It may modify c.Patch.
func (s *Store) changeZone(ctx context.Context, level capability.Level, c *fsm.ChangeZone) (uint64, error) {
	if c.Patch != nil && level < capability.Continuity {
		c.Patch.Head.Changed = 0 // Clear this internal field here, so that trimming it for older servers logs no warning.
	}
	ctx, cancel := context.WithTimeout(ctx, zonePartTimeout)
	defer cancel()
	_, index, err := s.applyAtLeast(ctx, level, fsm.TypeZone, c)
	return index, err
}

// ChangeTSIG writes or deletes a TSIG key. A deletion skips the check that all servers support TSIG keys, so the caller must delete
// only keys that exist.
func (s *Store) ChangeTSIG(ctx context.Context, c *fsm.ChangeTSIG) (uint64, error) {
	level := capability.Zones
	if c.Put != nil && len(c.Put.MoreZones) > 0 {
		level = capability.Continuity
	}
	if c.Put != nil {
		if err := s.RequireLevel(level); err != nil {
			return 0, err
		}
	}
	_, index, err := s.applyAtLeast(ctx, level, fsm.TypeTSIG, c)
	return index, err
}
