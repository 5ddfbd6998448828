package history

import (
	"cmp"
	"slices"
	"time"
)

// MaxAge is how long a Journal keeps a revision.
const MaxAge = 30 * 24 * time.Hour

// Journal is the persistent history. Its content depends only on the revisions that were added, so it is the same on all servers.
//
// A copy shares memory with the original.
// Adding to the copy does not disturb the readers of the original, but revisions may be added only to the latest copy.
type Journal struct {
	groups [5]group
	last   uint64 // the highest Number
}

// group holds the revisions that share one limit, oldest first.
type group struct {
	revisions []*Revision
	bytes     int
	dropped   int64 // the Stamp.Time up to which revisions may have been dropped
}

// groupOf returns the group of r and its limits. The groups keep frequent changes from evicting rare ones.
func (j *Journal) groupOf(r *Revision) (g *group, count, bytes int) {
	switch {
	case r.Automatic():
		return &j.groups[0], 5000, 4 << 20
	case r.Kind == Record:
		return &j.groups[1], 5000, 32 << 20
	case r.Kind == Zone:
		return &j.groups[2], 1000, 64 << 20 // enough for the largest zone
	case r.Kind == Token, r.Kind == TSIGKey:
		return &j.groups[3], 5000, 4 << 20
	}
	return &j.groups[4], 5000, 16 << 20
}

// Add is like Load, but first drops the revisions that are too old at the time of r.
func (j *Journal) Add(r *Revision) {
	oldest := r.Stamp.Time - MaxAge.Milliseconds()
	for i := range j.groups {
		g := &j.groups[i]
		g.dropWhile(func() bool { return g.revisions[0].Stamp.Time < oldest })
	}
	j.Load(r)
}

// Load appends r, which it may modify, and enforces the limits on count and size.
func (j *Journal) Load(r *Revision) {
	j.last = max(r.Number, j.last+1)
	r.Number = j.last
	g, count, bytes := j.groupOf(r)
	if r.size() > bytes {
		r.Before, r.After = Version{}, Version{}
	}
	g.revisions, g.bytes = append(g.revisions, r), g.bytes+r.size()
	if len(g.revisions) > count || g.bytes > bytes {
		// Free a tenth at once, because each drop copies the list.
		g.dropWhile(func() bool { return g.revisions[0] != r && (len(g.revisions) > count/10*9 || g.bytes > bytes/10*9) })
	}
}

// dropWhile drops the oldest revision while drop returns true. It copies the rest, so that the dropped ones can be freed.
func (g *group) dropWhile(drop func() bool) {
	had := len(g.revisions)
	for len(g.revisions) > 0 && drop() {
		g.dropped = max(g.dropped, g.revisions[0].Stamp.Time)
		g.revisions, g.bytes = g.revisions[1:], g.bytes-g.revisions[0].size()
	}
	if len(g.revisions) < had {
		g.revisions = append([]*Revision(nil), g.revisions...)
	}
}

// Loaded must be called after a snapshot has been loaded.
// A snapshot does not record what was dropped, so a nearly full group is assumed to have dropped revisions up to its oldest one.
func (j *Journal) Loaded() {
	for i := range j.groups {
		if len(j.groups[i].revisions) == 0 {
			continue
		}
		oldest := j.groups[i].revisions[0]
		if g, count, bytes := j.groupOf(oldest); len(g.revisions) >= count/10*9 || g.bytes >= bytes/2 {
			g.dropped = max(g.dropped, oldest.Stamp.Time)
		}
	}
}

// lostUntil returns the Stamp.Time up to which j may be missing record changes that were made through via.
// If via is "", it considers all record changes.
func (j *Journal) lostUntil(via Via, now time.Time) int64 {
	lost := now.Add(-MaxAge).UnixMilli() - 1
	for _, r := range []*Revision{{Kind: Record, Stamp: Stamp{Author: Author{Via: ViaUpdate}}}, {Kind: Record}, {Kind: Zone}} {
		if g, _, _ := j.groupOf(r); via == "" || r.Automatic() == (via == ViaUpdate) {
			lost = max(lost, g.dropped)
		}
	}
	return lost
}

// All returns the revisions, oldest first.
func (j *Journal) All() (all []*Revision) {
	for _, g := range j.groups {
		all = append(all, g.revisions...)
	}
	slices.SortFunc(all, func(a, b *Revision) int { return cmp.Compare(a.Number, b.Number) })
	return all
}

// Get returns the revision with the given number, or nil.
func (j *Journal) Get(number uint64) *Revision {
	for _, g := range j.groups {
		if i := slices.IndexFunc(g.revisions, func(r *Revision) bool { return r.Number == number }); i >= 0 {
			return g.revisions[i]
		}
	}
	return nil
}
