package fastpath

import "consul.internal/steer"

// Drawn is a reply whose addresses are chosen by a weighted pick for each query.
type Drawn struct {
	Addresses // Records is indexed by steer.Record
	Pick      steer.WeightedPick
	Levels    []uint8 // the Label.Level of each locality level that steer.Picker.Pick can return
	Largest   int     // maximum number of records in one pick
}

// Pack encodes the reply: the records, then d.Levels, then d.Pick.
func (d *Drawn) Pack() (Answer, error) {
	a, err := d.Addresses.Pack()
	if err != nil || len(d.Levels) > maxField {
		return nil, errUnsupported
	}
	a.set(atShape, shapeDrawn)
	a.set(atNs, len(d.Levels))
	a.set(atExtra, min(d.Largest, len(d.Records)))
	return append(append(a, d.Levels...), d.Pick...), nil
}

// Draws reports whether the answer makes a weighted pick, for which Write needs Reply.Seed.
func (a Answer) Draws() bool { return a.field(atShape) == shapeDrawn }

func (a Answer) writeDrawn(msg []byte, q *Query, r *Reply) (n int, cut, ok bool) {
	width := a.field(atWidth)
	fit := q.fitting(width, r)
	// Decide whether to fall back to the slow path before making the weighted pick. Falling back afterwards would discard only the
	// picks that are too large, and so favour the locality levels with few records.
	if fit <= 0 || q.End+min(fit, a.field(atExtra))*width+q.OPTLen(r) > len(msg) {
		return 0, false, false
	}
	records := a[atBody:]
	levels := records[a.field(atCount)*width:]
	room := a.field(atMost)
	if room == 0 {
		room = MaxRecords
	}
	r.picker.Enough = fit + 1 // an extra record reveals that the reply is truncated
	picked, level := r.picker.Pick(steer.WeightedPick(levels[a.field(atNs):]), r.Seed, room)
	r.Label.Level = levels[level]
	flags := uint16(a.field(atFlags))
	if cut = len(picked) > fit; cut {
		picked = picked[:fit]
	}
	if cut && r.TC {
		flags |= FlagTC
	}
	q.writeHeader(msg, r, flags, len(picked), 0, 0)
	n = q.End
	for _, i := range picked {
		n += copy(msg[n:n+width], records[int(i)*width:])
	}
	return q.appendOPT(msg, n, r), cut, true
}
