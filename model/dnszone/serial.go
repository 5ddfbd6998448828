package dnszone

import (
	"cmp"
	"slices"
	"time"
)

// This file chooses serial numbers. Two versions of a zone must never share a serial, because a secondary would apply an IXFR to
// the wrong version.

// Later reports whether serial a comes after b (RFC 1982). The value 0 means "no serial" and comes before all others.
func Later(a, b uint32) bool { return a != 0 && (b == 0 || int32(a-b) > 0) }

func latest(a, b uint32) uint32 {
	if Later(b, a) {
		return b
	}
	return a
}

// nextSerial returns the serial after a change. The result is at least the Unix time and at least each given serial. A zone that is
// recreated in a new cluster thus overtakes the copies that its secondaries hold.
func nextSerial(old uint32, now time.Time, given ...uint32) uint32 {
	next := cmp.Or(old+1, 1)
	if clock := uint32(now.Unix()); old == 0 || Later(clock, next) {
		next = cmp.Or(clock, 1)
	}
	for _, serial := range given {
		next = latest(next, serial)
	}
	return next
}

const (
	minJump = 1_000_000
	maxJump = 1 << 30 // half of what RFC 1982 allows, so that a secondary which is behind still sees an increase
	// firstZones is a Unix time before the first release with DNS zones. It stands in for Head.Changed, which release 0.3.0 did not
	// store.
	firstZones = 1796083200
)

// Jump returns how much to add to a serial when changes may have been lost. changed is the Unix time of the last known change, or 0
// if unknown. The result grows over time, so that restoring the same backup again yields a higher serial.
func Jump(changed int64, now time.Time) uint32 {
	return uint32(minJump + min(max(now.Unix()-cmp.Or(changed, firstZones), 0), maxJump-minJump))
}

// Mark is the last known serial of a zone.
type Mark struct {
	Name    string `cbor:",omitempty" level:"8"`
	Serial  uint32 `cbor:",omitempty" level:"8"`
	Changed int64  `cbor:",omitempty" level:"8"` // as in Head
}

// Mark returns the zone's serial and the time of its last change.
func (h *Head) Mark() Mark { return Mark{h.Name, h.Serial, h.Changed} }

// Jumped returns a serial above any that the zone can have reached since m was recorded. It returns 0 for the zero Mark.
func (m Mark) Jumped(now time.Time) uint32 {
	if m.Serial == 0 {
		return 0
	}
	return cmp.Or(m.Serial+Jump(m.Changed, now), 1)
}

// Collides reports whether the zone's serials may overlap with those of another primary, which has reached other.Serial. A writable
// zone collides until its serial is well past other.Serial. A secondary zone never collides, because its serials come from its
// source.
func (z *Zone) Collides(other Mark) bool {
	return other.Serial != 0 && z.Settings.Type() == Writable && int32(z.Serial-other.Serial) < minJump/2
}

// JumpPatch returns a patch that only raises the serial, after a datacenter promotion or a restore. If z replaces another version
// of the zone, pass that version's Mark as replaced, so that the new serial exceeds its serial too. index is the minimum for the
// new ModifyIndex; see Stamp.Index.
func (z *Zone) JumpPatch(index uint64, now time.Time, replaced Mark) *Patch {
	head := z.Head
	head.Serial, head.Changed = z.Mark().Jumped(now), now.Unix()
	head.ModifyIndex = max(index, head.ModifyIndex+1)
	if other := replaced.Jumped(now); other != 0 && !(Later(head.Serial, other) && Later(head.Serial, replaced.Serial)) {
		head.Serial = other
	}
	if head.Settings.Type() == Secondary { // keep the serial: it comes from the source, which has lost no changes
		head.Serial = z.Serial
	}
	return &Patch{Head: head, Base: z.sum, Sum: z.with(head, nil).sum}
}

// Since returns the version of the zone with the given serial, for an IXFR. It returns nil if that version is not in memory, or
// precedes a serial jump (see Jump).
func (z *Zone) Since(serial uint32) *Zone {
	for v := range z.Versions() {
		if v.Serial == serial {
			return v
		}
		byClock := v.Serial == uint32(v.Changed)
		if v.earlier != nil && v.Serial-v.earlier.Serial >= minJump && !byClock {
			break
		}
	}
	return nil
}

// Marks holds the last known serials of zones, oldest first. It is immutable, and may be nil.
type Marks struct{ List []Mark }

// Of returns the last known serial of a zone, or the zero Mark.
func (m *Marks) Of(name string) Mark {
	all := m.All()
	if i := slices.IndexFunc(all, func(o Mark) bool { return o.Name == name }); i >= 0 {
		return all[i]
	}
	return Mark{}
}

// All returns the marks. The caller must not modify the list.
func (m *Marks) All() []Mark {
	if m == nil {
		return nil
	}
	return m.List
}

// With returns m with more entries. A new entry replaces the old entry of the same zone. Only the newest MaxZones entries are kept.
func (m *Marks) With(more ...Mark) *Marks {
	if len(more) == 0 {
		return m
	}
	all := slices.Clone(m.All())
	for _, mark := range more {
		all = append(slices.DeleteFunc(all, func(o Mark) bool { return o.Name == mark.Name }), mark)
	}
	return &Marks{all[max(len(all)-MaxZones, 0):]}
}
