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

// A new or rebuilt primary may lack objects whose last copy is in this datacenter. A change of the primary therefore marks the
// kinds as unsaved. Each replication then compares its own objects with the primary's reply, and saves the differences to a file
// before it writes any of that reply. The kinds do not wait for each other, so that one that fails holds up no revocation.

// promotionBase serves rpc.PromotionBase.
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
	Object any    // as this datacenter had it; after a deletion, as the new primary has it
	// Inherited is set if this datacenter has not changed the object, or may not have. The new primary began with another
	// copy, which may be older or newer.
	Inherited bool `json:",omitempty"`
}

const (
	changed = "changed"
	deleted = "deleted"
)

// unreplicated returns the changes in ours that theirs lacks. The bases have the objects with which each side was promoted,
// and may be nil. An object that is still as in their base was not changed here: the difference comes from the new primary.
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
		changes = append(changes, unreplicatedChange{o.kind, o.id, change, o.value, inherited != nil && inherited[key] == ours[key].content})
	}
	return changes
}

// unsavedKinds returns the kinds that must be saved before they are replaced. Release 0.3.0 lists none for a former primary.
func (s *Replicator) unsavedKinds() promotion.Kinds {
	kinds := s.replica().Unsaved.Without(s.allKinds().Without(s.copiedKinds()...)...)
	if r := s.PromotionRecord(); r != nil && r.Unsaved && len(kinds) == 0 {
		return s.copiedKinds()
	}
	return kinds
}

// saveUnreplicated saves the objects of an unsaved kind that differ from theirs, the primary's. A replication calls it
// after each reply, and before it writes.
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

// findUnreplicated returns the differences of one kind that are worth saving. Those of a former primary are its own writes, and
// those of a secondary are copies.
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
		case !errors.Is(err, fault.Denied): // without the base, the file only lists more
			return nil, err
		}
	}
	if !asPrimary && slices.Contains(base.HandedOver, s.replica().Earlier) { // these copies only lag
		return nil, nil
	}
	var ourBase promotion.Digest
	if asPrimary {
		ourBase = r.Base
	}
	changes := slices.DeleteFunc(unreplicated(ours, theirs, ourBase, base.Base), func(c unreplicatedChange) bool {
		if c.Change == deleted { // only a primary deletes, and a rebuilt one never had the objects that it lacks
			return !asPrimary || !sameData
		}
		return !sameData && s.isBuiltin(c)
	})
	// After several promotions the base has the changes of the primaries in between, which look like the reverse ones of ours.
	uncertain := !asPrimary || len(r.History) > 1 && r.History[len(r.History)-2].Datacenter != s.Config.Datacenter
	rebuilt := asPrimary && s.isRebuiltSince(base.Base)
	for i := range changes {
		changes[i].Inherited = changes[i].Inherited || uncertain || rebuilt
	}
	switch {
	case rebuilt:
		ourBase = promotion.NewDigest(nil)
	case asPrimary && len(r.History) > 1 && !uncertain: // the new primary has continued our data
		ourBase = nil
	}
	return s.withUnreplicatedRecords(ctx, changes, base.Base, ourBase)
}

// isBuiltin reports whether a change concerns a token that every primary creates by itself.
func (s *Replicator) isBuiltin(c unreplicatedChange) bool {
	t, ok := c.Object.(*acl.Token)
	return ok && (t.SecretID == s.Config.ACL.InitialManagement || t.AccessorID == acl.AnonymousID && len(t.Policies)+len(t.Roles) == 0)
}

// reportUnreplicated writes the changes of a kind to the file, if there are any, and notes that the kind is saved.
func (s *Replicator) reportUnreplicated(ctx context.Context, kind promotion.Kind, changes []unreplicatedChange, asPrimary bool) error {
	done, err := s.unreplicated.writing.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	unsaved := s.unsavedKinds()
	if !unsaved.Has(kind) { // another replication has saved it, and it may be replaced already
		return nil
	}
	var saved *promotion.Saved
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
		s.Log.Error(message, zap.String("what", s.kindOf(kind).name), zap.String("problem", s.describeSaved(file)))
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
		if saved != nil {
			r.Report(*saved)
		}
	})
}
