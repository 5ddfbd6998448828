package steer

import "math"

// Picker draws replies from lotteries. It allocates only while its buffers grow. The zero value is ready to use. It is not
// safe for concurrent use.
type Picker struct {
	// Enough makes Pick stop after that many records, unless it is 0. They are the first of those that it would have returned.
	Enough int

	l      WeightedPick
	state  uint64 // of the random numbers; for ByClient, the client's key
	sticky bool
	picked []Record
	taken  []bool // by Record; all false between two calls
}

// Pick draws a leg, one of its levels, and up to room records of that level. The seed is the client's key if the mode is
// ByClient, and else a random number. Pick also returns the level's position among those that have a share. The records are
// valid until the next call.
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

// one draws one of some siblings.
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

// best draws by weighted rendezvous hashing: each node gets a random time from the seed and its key, and the earliest wins.
// The loss of a node therefore changes the outcome only for the seeds for which it has won. If free is set, only slots that
// can still be taken count, and the result is -1 if there is none.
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

// more adds further slots of a level to the first.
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

// all takes every slot while there is room. A new instance is taken only as often as its warmth says, because its place in
// the reply means nothing to clients.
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

// some draws slots by their weights until there is no room. Drawing again after a repeat is quick, unless a few slots have
// most of the weight.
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

// short reports whether Pick should go on.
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
