package store

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-memdb"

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
	parts := []*dnszone.Patch{nil}
	if p != nil {
		parts = p.Parts()
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		c := &fsm.ChangeZone{Patch: parts[i], Part: i, More: i < len(parts)-1}
		if !c.More {
			c.Receipt = r
		}
		index, err = s.changeZone(ctx, c)
	}
	return index, err
}

// DeleteZone deletes a DNS zone.
func (s *Store) DeleteZone(ctx context.Context, name string) (uint64, error) {
	return s.changeZone(ctx, &fsm.ChangeZone{Delete: name, Remember: true})
}

// JumpDue reports whether the serials of the DNS zones must be raised, because a promotion or a recovery may have lost changes. It
// stays true until EndJump is called. It watches for a promotion through ws, which may be nil.
func (s *Store) JumpDue(ws memdb.WatchSet) bool {
	return s.state.JumpDue(ws) || (s.disk != nil && s.disk.recovered.Load())
}

// EndJump records that the pending serial jump is done, so that JumpDue returns false.
func (s *Store) EndJump(ctx context.Context) error {
	if s.state.JumpDue(nil) {
		ctx, cancel := context.WithTimeout(ctx, zonePartTimeout)
		defer cancel()
		if _, _, err := s.apply(ctx, fsm.TypeCluster, fsm.InitCluster{Jumped: true}); err != nil {
			return err
		}
	}
	if s.disk != nil {
		s.disk.recovered.Store(false)
	}
	return nil
}

// JumpSerials raises each DNS zone's serial above any serial that lost changes may have used, with one write per zone. It skips
// secondary zones. The caller must not write any zone meanwhile.
func (s *Store) JumpSerials(ctx context.Context, now time.Time) error {
	_, all := s.state.Zones(nil)
	for _, z := range all {
		if z.Settings.Type() == dnszone.Secondary {
			continue
		}
		p := z.JumpPatch(s.Index()+1, now, dnszone.Mark{})
		if _, err := s.changeZone(ctx, &fsm.ChangeZone{Patch: p}); err != nil {
			return fmt.Errorf("could not raise the serial number of DNS zone %s: %w", dnszone.Display(z.Name), err)
		}
	}
	return nil
}

func (s *Store) changeZone(ctx context.Context, c *fsm.ChangeZone) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, zonePartTimeout)
	defer cancel()
	_, index, err := s.apply(ctx, fsm.TypeZone, c)
	return index, err
}

// ChangeTSIG writes or deletes a TSIG key.
func (s *Store) ChangeTSIG(ctx context.Context, c *fsm.ChangeTSIG) (uint64, error) {
	_, index, err := s.apply(ctx, fsm.TypeTSIG, c)
	return index, err
}
