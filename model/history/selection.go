package history

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"consul.internal/model/dnszone"
)

// Selection chooses changes to the records of one zone.
type Selection struct {
	// Author holds the Accessor of a token or the Name of a TSIG key. The zero value selects every author.
	Author Author
	Since  time.Time // inclusive
	Until  uint64    // the Number of the newest revision to select; 0 for no limit
}

func (s Selection) matches(r *Revision) bool {
	by := r.Stamp.Author
	switch {
	case r.Stamp.Time < s.Since.UnixMilli():
		return false
	case s.Author.Via == ViaToken:
		return strings.EqualFold(by.Accessor, s.Author.Accessor)
	case s.Author.Via == ViaUpdate:
		return by.Via == ViaUpdate && by.Name == s.Author.Name
	}
	return true
}

// Net is the combined effect of the selected changes.
type Net struct {
	Selected []*Revision // oldest first
	Later    int         // changes that only Selection.Until has left out
	// Sets holds the record sets that differ from their version before the selected changes, in the order of their keys.
	Sets []*NetSet
	// LostUntil is the time up to which the history may lack changes that would be selected. It is zero if no such change is missing.
	LostUntil time.Time
}

// NetSet is the combined effect on one record set.
type NetSet struct {
	Key           dnszone.Key
	Before, After *dnszone.Set // before the first and after the last selected change; nil where the set does not exist
	// Overwritten means that a change outside the selection was made after the first selected change.
	// The By field holds that change, or is nil if the history lacks it.
	Overwritten bool
	By          *Revision
}

// Net combines the selected changes to z.
//
// It follows each record set from its first selected change.
// Any other change from then on marks the set as overwritten, even if a selected change comes after it.
// A change that the history has dropped shows as a version that differs from the preceding one.
// If another change brings the first version back, as an undo does, tracking of the set starts over.
// The same undo can thus be repeated if the author was still making changes.
func (j *Journal) Net(z *dnszone.Zone, s Selection, now time.Time) Net {
	var net Net
	lost := j.lostUntil(s.Author.Via, now)
	sets, zone := map[dnszone.Key]*NetSet{}, dnszone.Display(z.Name)
	for _, r := range j.All() {
		if (r.Kind != Zone && r.Kind != Record) || r.Name != zone || now.Sub(time.UnixMilli(r.Stamp.Time)) > MaxAge {
			continue
		}
		selected := s.matches(r)
		if selected && s.Until != 0 && r.Number > s.Until {
			selected, net.Later = false, net.Later+1
		}
		authorUnknown := s.Author.Via != "" && r.Stamp.Author.Via == ViaReplication
		if authorUnknown || (selected && !r.Versioned()) {
			lost = max(lost, r.Stamp.Time)
		}
		if selected {
			net.Selected = append(net.Selected, r)
		}
		follow(sets, r, selected)
	}
	for _, set := range sets {
		if present := z.Get(set.Key); !sameWritten(present, set.Before) {
			set.Overwritten = set.Overwritten || !present.Same(set.After)
			net.Sets = append(net.Sets, set)
		}
	}
	slices.SortFunc(net.Sets, func(a, b *NetSet) int {
		return cmp.Or(cmp.Compare(a.Key.Name, b.Key.Name), cmp.Compare(a.Key.Type, b.Key.Type), cmp.Compare(a.Key.Datacenter, b.Key.Datacenter))
	})
	if lost >= s.Since.UnixMilli() {
		net.LostUntil = time.UnixMilli(lost).UTC()
	}
	return net
}

// follow applies one revision to the sets that Journal.Net tracks.
func follow(sets map[dnszone.Key]*NetSet, r *Revision, selected bool) {
	for key, pair := range pairs(r.Before, r.After) {
		set, before, after := sets[key], pair[0], pair[1]
		switch {
		case set == nil && selected:
			sets[key] = &NetSet{Key: key, Before: before, After: after}
		case set == nil:
		case selected:
			set.Overwritten = set.Overwritten || !before.Same(set.After)
			set.After = after
		case sameWritten(after, set.Before):
			delete(sets, key)
		default:
			set.Overwritten, set.By = true, r
		}
	}
}

// sameWritten is like Set.Same, but treats a generated set as absent.
func sameWritten(a, b *dnszone.Set) bool {
	absent := func(s *dnszone.Set) bool { return s == nil || s.Generated }
	return a.Same(b) || (absent(a) && absent(b))
}

// ZoneUndo describes the effect of undoing a Selection.
type ZoneUndo struct {
	Zone string
	// Since and Until can be passed in a later request to select the same changes.
	Since time.Time
	Until uint64
	// Changes counts the selected changes. Written counts the record sets that the undo writes or deletes.
	Changes, Written int
	Differences      []Difference
	Omitted          int `json:",omitempty"` // record sets that Differences leaves out
	Skipped          []SkippedSet
	SkippedOmitted   int  `json:",omitempty"` // record sets that Skipped leaves out
	Incomplete       bool // the history may lack changes that would be selected
	Notes            []string
}

// SkippedSet is a record set that an undo leaves as it is.
type SkippedSet struct{ Field, Reason string }
