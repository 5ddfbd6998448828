package history

import (
	"slices"
	"time"

	"consul.internal/model/dnszone"
)

// RepairSince returns the Selection.Since with which an undo of one author's changes brings back the most names that z has lost up to
// last. Of several such times it returns the earliest. revisions is the result of Journal.All.
//
// The start of the deletions is not always the best time, because an undo restores each record set as it was before the author's first
// selected change. If the author deletes h1, adds h11 to h40 and deletes these again, an undo from the start brings back only h1. An
// undo from the deletion of h11 brings back thirty names.
//
// The candidates are the start and the author's later deletions. One pass from the newest revision to the start rates them all, so the
// limits of the Journal bound the cost.
func RepairSince(revisions []*Revision, z *dnszone.Zone, by Remover, last time.Time) time.Time {
	zone := dnszone.Display(z.Name)
	start := deletingSince(revisions, zone, by)
	author := Selection{Author: by.Author, Since: start}
	p := repair{zone: z, last: last.UnixMilli(), names: map[string]*repairName{}, sets: map[dnszone.Key]*repairSet{}}
	best, most := start, 0
	var at int64     // the time of the revision that was added last
	var deletes bool // the author has deleted a record set at that time
	for _, r := range slices.Backward(revisions) {
		if (r.Kind != Zone && r.Kind != Record) || r.Name != zone || r.Stamp.Time < start.UnixMilli() {
			continue
		}
		if r.Stamp.Time != at { // a Selection cannot separate the revisions of one millisecond
			if deletes && p.restored >= most {
				best, most = time.UnixMilli(at), p.restored
			}
			at, deletes = r.Stamp.Time, false
		}
		selected := author.matches(r)
		for key, pair := range pairs(r.Before, r.After) {
			p.prepend(key, pair[0], pair[1], selected, at)
			deletes = deletes || (selected && pair[1] == nil)
		}
	}
	if p.restored >= most {
		return start
	}
	return best
}

// deletingSince returns when an author began to delete records of a zone. That is before by.Since if the first name lost its record
// sets one by one.
func deletingSince(revisions []*Revision, zone string, by Remover) time.Time {
	since := by.Since
	for _, r := range slices.Backward(revisions) {
		at := time.UnixMilli(r.Stamp.Time)
		if r.Kind != Record || r.Name != zone || r.Stamp.Author != by.Author || !at.Before(by.Since) {
			continue
		}
		if r.Verb != Deleted || by.Since.Sub(at) > RemovalWindow {
			break
		}
		since = at
	}
	return since
}

// repair counts the missing names that an undo brings back, while the start of that undo moves back in time.
type repair struct {
	zone     *dnszone.Zone
	last     int64 // a name that was removed after this time belongs to another mass removal
	names    map[string]*repairName
	sets     map[dnszone.Key]*repairSet
	restored int
}

type repairName struct {
	counts bool // the name was removed up to repair.last
	sets   int  // its record sets that the undo brings back
}

type repairSet struct {
	restored bool
	// overwritten means that another author has changed the set later. other is the result of the earliest such change, and
	// restoredAfter is the value that restored has for an undo that starts after it.
	overwritten, restoredAfter bool
	other                      *dnszone.Set
}

// prepend adds a change that precedes all those added so far. It mirrors the rules of Journal.Net.
func (p *repair) prepend(key dnszone.Key, before, after *dnszone.Set, selected bool, at int64) {
	if p.zone.HasName(key.Name) {
		return
	}
	if p.names[key.Name] == nil {
		p.names[key.Name] = &repairName{counts: at <= p.last}
	}
	if p.sets[key] == nil {
		p.sets[key] = new(repairSet)
	}
	name, set := p.names[key.Name], p.sets[key]
	if !selected {
		set.overwritten, set.other, set.restoredAfter = true, after, set.restored
		return
	}
	restored := !sameWritten(before, nil)
	if set.overwritten {
		restored = set.restoredAfter && sameWritten(set.other, before)
	}
	if !name.counts || restored == set.restored {
		return
	}
	set.restored = restored
	if restored {
		name.sets++
		if name.sets == 1 {
			p.restored++
		}
		return
	}
	name.sets--
	if name.sets == 0 {
		p.restored--
	}
}
