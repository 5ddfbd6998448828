package replication

import (
	"context"
	"reflect"
	"slices"

	"consul.internal/model/promotion"
)

// replica returns this datacenter's replication record.
func (s *Replicator) replica() promotion.Replica { return s.Store.State().Cluster().Replica }

// editReplica applies edit to a copy of the replication record and stores the result. It writes nothing if the record is unchanged.
func (s *Replicator) editReplica(ctx context.Context, edit func(r *promotion.Replica)) error {
	done, err := s.editingReplica.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	next := s.replica()
	edit(&next)
	if reflect.DeepEqual(next, s.replica()) {
		return nil
	}
	return s.Write(ctx, func(ctx context.Context) (uint64, error) { return 0, s.Store.RecordReplica(ctx, &next) })
}

// dataID identifies the ACLs and config entries that this datacenter holds. A secondary reports its primary's ID only after it has
// replicated every kind of object. This prevents the promotion of an incomplete secondary, which would make the other datacenters
// delete their objects of the missing kinds.
func (s *Replicator) dataID() string {
	c := s.Store.State().Cluster()
	if len(s.missingKinds()) > 0 {
		return c.FirstID()
	}
	return c.DataID()
}

// missingKinds returns the kinds that this datacenter is configured to replicate but has never received.
func (s *Replicator) missingKinds() promotion.Kinds {
	return s.replica().Missing.Without(s.allKinds().Without(s.copiedKinds()...)...)
}

// heldKinds returns the kinds of which this datacenter has objects.
func (s *Replicator) heldKinds() (held promotion.Kinds) {
	for _, kind := range s.copiedKinds() {
		if !s.ownObjects(kind).empty() {
			held = append(held, kind)
		}
	}
	return held
}

// noteCopied records that the given kinds have been replicated from the primary.
func (s *Replicator) noteCopied(ctx context.Context, kinds ...promotion.Kind) error {
	now, zones := s.replica(), slices.Contains(kinds, promotion.Zone)
	if zones {
		s.zonesCopied.Store(true)
	}
	changes := slices.ContainsFunc(kinds, now.Missing.Has) || (zones && now.EarlierZones)
	if !changes {
		return nil
	}
	return s.editReplica(ctx, func(r *promotion.Replica) {
		r.Missing, r.EarlierZones = r.Missing.Without(kinds...), r.EarlierZones && !zones
	})
}

// noteMissing marks a kind as never replicated if this datacenter has no objects of that kind. Call it when the primary is known to
// have such objects.
func (s *Replicator) noteMissing(ctx context.Context, kind promotion.Kind) error {
	if s.replica().Missing.Has(kind) || !s.ownObjects(kind).empty() {
		return nil
	}
	return s.editReplica(ctx, func(r *promotion.Replica) { r.Missing = r.Missing.With(kind) })
}
