package replication

import (
	"context"
	"encoding/json"
	"os"
	"slices"
	"strings"

	"consul.internal/model/dnszone"
	"consul.internal/model/promotion"
	"go.uber.org/zap"
)

// This file ends the report of saved copies that have all come back. That happens when a server of the primary has led with an old
// disk, and the other servers return. Only the server with the file can compare, so the report stays while another server leads.

// awaitedChange is an unreplicatedChange that was read from its file.
type awaitedChange struct {
	Kind   promotion.Kind
	ID     string
	Sum    promotion.Sum `json:",string"` // 0 in the files of release 0.6.0
	Object json.RawMessage

	zone unreplicatedZone // Object, if that is a DNS zone
}

// readAwaited returns the changes in a file of unreplicated changes.
func readAwaited(path string) ([]awaitedChange, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var file struct{ Changes []awaitedChange }
	if err := json.Unmarshal(text, &file); err != nil {
		return nil, err
	}
	for i := range file.Changes {
		c := &file.Changes[i]
		if c.Kind == promotion.Zone {
			if err := json.Unmarshal(c.Object, &c.zone); err != nil {
				return nil, err
			}
		}
		c.Object = nil
	}
	return file.Changes, nil
}

// dismissReturned stops reporting each file whose copies have all come back. It does not delete the file. Call it only after a
// successful pull of the kind: until that pull has overwritten them, the local objects equal the saved ones.
func (s *Replicator) dismissReturned(ctx context.Context, kind promotion.Kind) {
	for _, saved := range s.replica().Saved {
		if !saved.Copies || saved.Node != s.Config.Node {
			continue
		}
		if err := s.dismissIfReturned(ctx, saved, kind); err != nil {
			s.Log.Debug("could not check whether the saved copies have come back", zap.String("file", saved.File), zap.Error(err))
		}
	}
}

func (s *Replicator) dismissIfReturned(ctx context.Context, saved promotion.SavedChanges, kind promotion.Kind) error {
	f := &s.unreplicated
	done, err := f.writing.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	reported := s.replica().Saved
	if s.unsavedKinds().Has(kind) || !slices.Contains(reported, saved) {
		return nil
	}
	awaited, known := f.awaited[saved]
	if !known {
		// A file that has grown has another report, and is read again. One that lacks changes was edited, and proves nothing.
		if awaited, err = readAwaited(saved.File); err != nil || len(awaited) != saved.Changes {
			return err
		}
	}
	awaited = s.withoutReturned(awaited, kind)
	next := map[promotion.SavedChanges][]awaitedChange{saved: awaited}
	for other, changes := range f.awaited {
		if other != saved && slices.Contains(reported, other) {
			next[other] = changes
		}
	}
	if f.awaited = next; len(awaited) > 0 {
		return nil
	}
	err = s.editReplica(ctx, func(r *promotion.Replica) { r.Saved = slices.DeleteFunc(slices.Clone(r.Saved), saved.SameFile) })
	if err == nil {
		s.Log.Info("the primary has all saved copies again, so their file can be deleted", zap.String("file", saved.File))
	}
	return err
}

// withoutReturned removes the changes of one kind that are in effect in this datacenter.
func (s *Replicator) withoutReturned(changes []awaitedChange, kind promotion.Kind) []awaitedChange {
	if !slices.ContainsFunc(changes, func(c awaitedChange) bool { return c.Kind == kind }) {
		return changes
	}
	present := s.ownObjects(kind).byKey()
	return slices.DeleteFunc(changes, func(c awaitedChange) bool {
		o, exists := present[keyOf(c.Kind, c.ID)]
		if info, isZone := o.value.(dnszone.Info); isZone { // its hash covers the serial, which a returning primary raises
			_, z := s.Store.State().Zone(nil, info.Name)
			return z != nil && c.zone.isInEffect(z)
		}
		return exists && o.content == c.Sum
	})
}

// isInEffect reports whether z has the saved settings and all saved changes.
func (saved unreplicatedZone) isInEffect(z *dnszone.Zone) bool {
	return saved.Settings.Same(z.Settings) && !slices.ContainsFunc(saved.Changes, func(c unreplicatedSet) bool { return !c.isInEffect(z) })
}

func (c unreplicatedSet) isInEffect(z *dnszone.Zone) bool {
	for _, set := range z.At(c.Name) {
		if set.Type.String() != c.Type || set.Datacenter != c.Datacenter {
			continue
		}
		same := func(a, b string) bool { return a == b }
		if set.Type == dnszone.SOA {
			same = func(a, b string) bool { return withoutSerial(a) == withoutSerial(b) }
		}
		return c.Verb == dnszone.VerbSet && set.TTL == c.TTL && slices.EqualFunc(set.Texts(), c.Data, same)
	}
	return c.Verb == dnszone.VerbDelete
}

// withoutSerial returns the data of an SOA record without the serial, which is the first of the five numbers at their end.
func withoutSerial(soa string) string {
	fields := strings.Fields(soa)
	if serial := len(fields) - 5; serial >= 0 {
		fields[serial] = ""
	}
	return strings.Join(fields, " ")
}
