package steer

import "math"

// Picker draws the records of a reply from a WeightedPick. It allocates only while its buffers grow. The zero value is ready to
// use. It is not safe for concurrent use.
type Picker struct {
	// Enough, if not 0, makes Pick stop after that many records. The result is a prefix of what Pick would otherwise return.
	Enough int

	l      WeightedPick
	state  uint64 // state of the random generator; for ByClient, the client's key
	sticky bool
	picked []Record
	taken  []bool // by Record; all false between two calls
}

// Pick draws a leg of the split, then one of its locality levels, then up to room records of that level. seed is the client's key
// in ByClient mode, and a random number otherwise. Pick also returns the level's index among the levels that get traffic. The
// records are valid until the next call.
func (p *Picker) Pick(l WeightedPick, seed uint64, room int) (records []Record, level int) {
	p.l, p.state, p.sticky = l, seed, l.Mode() == ByClient
	legs, levels := l.children(0)
	node := p.one(l.children(p.one(legs, levels)))
	first, end := l.children(node)
	if most := int(l.field(0, atAnswers)); most > 0 {
		room = min(room, most)
	}
	slot := first
	if l.Mode() != InOrder {
		slot = p.one(first, end)
	}
	p.picked = append(p.picked[:0], l.record(slot))
	if room > 1 && end-first > 1 && p.picked[0]&Alone == 0 {
		p.more(first, end, room)
	}
	return p.picked, node - levels
}

// one draws one of the sibling nodes in [first, end) by weight.
func (p *Picker) one(first, end int) int {
	switch {
	case end-first == 1:
		return first
	case p.sticky:
		return p.best(first, end, p.state, false)
	}
	x := uint32(p.random())
	for end--; first < end; {
		if middle := (first + end) / 2; x < p.l.field(middle, atUpTo) {
			end = middle
		} else {
			first = middle + 1
		}
	}
	return first
}

// best picks a tree node in [first, end) by weighted rendezvous hashing. Each node gets a pseudo-random time, derived from seed and
// the node's key, and the earliest time wins. Removing a node thus affects only the seeds for which that node won.
//
// If free is set, best considers only instances that can still be added to the reply, and returns -1 if there is none.
func (p *Picker) best(first, end int, seed uint64, free bool) int {
	winner, earliest := -1, math.Inf(1)
	for n := first; n < end; n++ {
		if free && !p.free(n) {
			continue
		}
		u, weight := uniform(seed^p.l.key(n)), p.l.weight(n)
		if 1-u >= earliest*weight { // 1-u is at most -log(u), so most nodes need no logarithm
			continue
		}
		if t := -math.Log(u) / weight; t < earliest {
			winner, earliest = n, t
		}
	}
	return winner
}

// more adds further records from the slots in [first, end), after the first record has been picked.
func (p *Picker) more(first, end, room int) {
	p.mark(p.picked[0])
	if room >= end-first || p.l.Mode() == InOrder {
		p.all(first, end, room)
	} else {
		p.some(first, end, room)
	}
	for _, r := range p.picked {
		p.taken[r] = false
	}
}

// all adds every instance in the slots [first, end) to the reply while there is room. An instance that is warming up is included
// with a probability equal to its Warmth. The alternative, listing it last, would not reduce its traffic, because clients ignore
// the order.
func (p *Picker) all(first, end, room int) {
	count, start := end-first, 0
	if p.l.Mode() == AtRandom {
		start = int(p.random() % uint64(count))
	}
	for n := 0; n < count && p.short(room); n++ {
		if slot := first + (start+n)%count; uint32(Mix(p.state+p.l.key(slot))) <= p.l.field(slot, atCount) {
			p.take(slot)
		}
	}
}

// some draws slots by weight until the reply is full. It first simply redraws after a duplicate, which is fast unless a few slots
// have most of the weight. It then falls back to p.best.
func (p *Picker) some(first, end, room int) {
	for tries := 4 * room; !p.sticky && tries > 0 && p.short(room); tries-- {
		p.take(p.one(first, end))
	}
	for p.short(room) {
		slot := p.best(first, end, p.state, true)
		if slot < 0 {
			return
		}
		p.take(slot)
	}
}

// short reports whether more records are needed.
func (p *Picker) short(room int) bool { return len(p.picked) < room && len(p.picked) != p.Enough }

func (p *Picker) free(slot int) bool {
	r := p.l.record(slot)
	return r&Alone == 0 && (int(r) >= len(p.taken) || !p.taken[r])
}

func (p *Picker) take(slot int) {
	if p.free(slot) {
		p.picked = append(p.picked, p.l.record(slot))
		p.mark(p.l.record(slot))
	}
}

func (p *Picker) mark(r Record) {
	if int(r) >= len(p.taken) {
		p.taken = append(p.taken, make([]bool, int(r)+1-len(p.taken))...)
	}
	p.taken[r] = true
}

func (p *Picker) random() uint64 {
	p.state += 0x9e3779b97f4a7c15
	return Mix(p.state)
}
