package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"
)

// A new or rebuilt primary may lack objects whose last copy is in this datacenter. A change of primary therefore marks each kind as
// unsaved. The kind's replication loop then compares the local objects with the primary's reply, and saves the differences to a
// file before it applies the reply. Kinds are independent, so that a failure in one cannot delay revocations in another.

// promotionBase serves rpc.PromotionBase. It returns the digest of the objects that this datacenter held when it was promoted.
func (s *Replicator) promotionBase(ctx context.Context, in *rpc.ReadOptions) (*rpc.PromotionBaseReply, error) {
	out := new(rpc.PromotionBaseReply)
	return out, s.Read(ctx, in, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := v.Need(acl.ACL, "", acl.Read); err != nil {
			return 0, err
		}
		if r := s.Store.State().Promotion(ws); r != nil {
			out.Base = r.Base
		}
		out.HandedOver = s.replica().HandedOver
		return 0, nil
	})
}

// unreplicatedChange is an entry in a file of unreplicated changes.
type unreplicatedChange struct {
	Kind   promotion.Kind
	ID     string
	Change string // "created", "changed" or "deleted", compared with the new primary
	Object any    // the local version; for a deletion, the new primary's version
	// Inherited is set if this datacenter may have received the object rather than written it. The new primary started with another
	// version of the object, which may be older or newer.
	Inherited bool `json:",omitempty"`
	// Sum is the hash of the local version, by which the leader notices that the primary has that version again.
	Sum promotion.Sum `json:",omitempty,string"`
}

const (
	changed = "changed"
	deleted = "deleted"
)

// unreplicated compares the local objects (ours) with the primary's (theirs), and returns the local changes that the primary lacks.
// ourBase and theirBase describe the objects that each side held when it was promoted, and may be nil. A local object that still
// matches theirBase is skipped, because any difference comes from a write at the new primary.
func unreplicated(ours, theirs map[promotion.Sum]object, ourBase, theirBase promotion.Digest) (changes []unreplicatedChange) {
	both := maps.Clone(theirs)
	maps.Copy(both, ours)
	if sums := theirBase.Sums(); sums != nil {
		maps.DeleteFunc(both, func(key promotion.Sum, _ object) bool { return sums[key] == ours[key].content })
	}
	inherited := ourBase.Sums()
	for key, o := range both {
		change := changed
		switch {
		case ours[key].content == theirs[key].content:
			continue
		case ours[key].content == 0:
			change = deleted
		case theirs[key].content == 0:
			change = "created"
		}
		sum := ours[key].content
		changes = append(changes, unreplicatedChange{o.kind, o.id, change, o.value, inherited != nil && inherited[key] == sum, sum})
	}
	return changes
}

// unsavedKinds returns the kinds whose unreplicated changes must be saved to a file before replication overwrites them. Release
// 0.3.0 does not record individual kinds. It sets only Record.Unsaved in a former primary, which stands for all replicated kinds.
func (s *Replicator) unsavedKinds() promotion.Kinds {
	kinds := s.replica().Unsaved.Without(s.allKinds().Without(s.copiedKinds()...)...)
	if r := s.PromotionRecord(); r != nil && r.Unsaved && len(kinds) == 0 {
		return s.copiedKinds()
	}
	return kinds
}

// saveUnreplicated saves to a file the local objects that differ from the primary's (theirs), if the kind is marked as unsaved.
// Each replication loop calls it before applying a reply.
func (s *Replicator) saveUnreplicated(ctx context.Context, kind promotion.Kind, theirs objects) error {
	if !s.unsavedKinds().Has(kind) {
		return nil
	}
	r := s.PromotionRecord()
	asPrimary := r != nil && r.Unsaved
	changes, err := s.findUnreplicated(ctx, kind, theirs, asPrimary)
	if err == nil {
		err = s.reportUnreplicated(ctx, kind, changes, asPrimary)
	}
	if err != nil {
		return fmt.Errorf("could not save the %s that the primary %s lacks, so they are not replaced: %w", s.kindOf(kind).name, s.Primary(), err)
	}
	return nil
}

// findUnreplicated returns the local objects of one kind that differ from the primary's and are worth saving. asPrimary is true if
// this datacenter wrote them as the former primary, and false if it only replicated them.
func (s *Replicator) findUnreplicated(ctx context.Context, kind promotion.Kind, primary objects, asPrimary bool) ([]unreplicatedChange, error) {
	ours, theirs, r := s.ownObjects(kind).byKey(), primary.byKey(), s.PromotionRecord()
	if len(unreplicated(ours, theirs, nil, nil)) == 0 {
		return nil, nil
	}
	base := new(rpc.PromotionBaseReply)
	sameData := r != nil && r.HeldData == r.Last().DataID && r.HeldData == s.source.Expected()
	if sameData {
		out, err := rpc.Call(ctx, &s.source, rpc.PromotionBase, new(s.PrimaryReadOptions(0)))
		switch {
		case err == nil:
			base = out
		case !errors.Is(err, fault.Denied):
			// Tolerate only a denial. Without base, the file of unreplicated changes just lists some extra objects.
			return nil, err
		}
	}
	if !asPrimary && slices.Contains(base.HandedOver, s.replica().Earlier) {
		// After a handover the new primary has every change, so the local replicas are merely behind.
		return nil, nil
	}
	var ourBase promotion.Digest
	if asPrimary {
		ourBase = r.Base
	}
	changes := slices.DeleteFunc(unreplicated(ours, theirs, ourBase, base.Base), func(c unreplicatedChange) bool {
		if c.Change == deleted {
			// Report a deletion only if this datacenter was the primary and kept its data. If it was rebuilt, it never had the
			// object.
			return !asPrimary || !sameData
		}
		return !sameData && s.isBuiltin(c)
	})
	// If other datacenters were primary in between, base includes their changes. A change that this datacenter never received then
	// looks like a local write that reverted it.
	uncertain := !asPrimary || (len(r.History) > 1 && r.History[len(r.History)-2].Datacenter != s.Config.Datacenter)
	theirBase := baseSums(base.Base.Sums())
	otherIndexes := (asPrimary && s.isRebuiltSince(theirBase)) || (kind == promotion.Zone && theirBase.hasEarlierZones())
	for i := range changes {
		changes[i].Inherited = changes[i].Inherited || uncertain || otherIndexes
	}
	switch {
	case otherIndexes:
		ourBase = promotion.NewDigest(nil)
	case asPrimary && len(r.History) > 1 && !uncertain: // the new primary directly succeeded this datacenter
		ourBase = nil
	}
	return s.withUnreplicatedRecords(ctx, changes, base.Base, ourBase)
}

// isBuiltin reports whether a change concerns a token that every primary creates by itself.
func (s *Replicator) isBuiltin(c unreplicatedChange) bool {
	t, ok := c.Object.(*acl.Token)
	return ok && (t.SecretID == s.Config.ACL.InitialManagement || (t.AccessorID == acl.AnonymousID && len(t.Policies)+len(t.Roles) == 0))
}

// reportUnreplicated writes any changes of one kind to the file of unreplicated changes, logs them, and marks the kind as saved.
func (s *Replicator) reportUnreplicated(ctx context.Context, kind promotion.Kind, changes []unreplicatedChange, asPrimary bool) error {
	done, err := s.unreplicated.writing.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	unsaved := s.unsavedKinds()
	if !unsaved.Has(kind) { // another replication loop has saved the kind, and may have overwritten its objects already
		return nil
	}
	var saved *promotion.SavedChanges
	if len(changes) > 0 {
		file, err := s.writeUnreplicated(changes, asPrimary)
		if err != nil {
			return err
		}
		saved = &file
		message := "this datacenter has copies that its primary lacks"
		if asPrimary {
			message = "this former primary has changes that were never copied"
		}
		s.Log.Error(message, zap.String("what", s.kindOf(kind).name), zap.String("problem", s.savedProblem(file).Text))
	}
	last := len(unsaved) == 1
	if asPrimary && (saved != nil || last) {
		err := s.editPromotionRecord(ctx, func(r *promotion.Record) string {
			r.Saved = cmp.Or(saved, r.Saved)
			if last {
				r.Unsaved, r.Base = false, nil
			}
			return ""
		})
		if err != nil {
			return err
		}
	}
	if last {
		s.unreplicated.begin()
	}
	return s.editReplica(ctx, func(r *promotion.Replica) {
		r.Unsaved = r.Unsaved.With(unsaved...).Without(kind)
		r.EarlierZones = r.EarlierZones || kind == promotion.Zone
		if saved != nil {
			r.Report(*saved)
		}
	})
}
