package history

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"consul.internal/model/catalog"
)

const (
	// Around is how far before and after a moment its changes are listed.
	Around = 10 * time.Minute
	// observerLag is how much later one server may observe a change than another.
	observerLag = 6 * time.Second
)

// Window selects an Excerpt. All fields but Limit are optional.
type Window struct {
	From, Until time.Time `cbor:",omitzero"`
	// At also asks what was failing at that moment. If there are too many changes, those nearest to it stay.
	At    time.Time `cbor:",omitzero"`
	Limit int
	// Within restricts the changes to the gaps of another server.
	Within []Gap `cbor:",omitempty"`
}

// Excerpt is the answer to a Window.
type Excerpt struct {
	Changes  []*Change // newest first
	Failures []Failure
	Gaps     []Gap
	More     bool // Limit has cut one of the lists
}

// Failure is the time for which an object was in one failing state.
type Failure struct {
	State       *Change   // its To is that state
	From, Until time.Time `cbor:",omitzero"` // From is zero if it is unknown, and Until if no end is known
	// InexactFrom and InexactUntil say that the true time lies somewhere in a gap.
	InexactFrom, InexactUntil bool `cbor:",omitempty"`
}

// overlaps reports whether g has a moment of the given time. Zero times are open ends.
func (g Gap) overlaps(from, until time.Time) bool {
	return (g.Until.IsZero() || !g.Until.Before(from)) && (until.IsZero() || !g.From.After(until))
}

func inGaps(gaps []Gap, t time.Time, margin time.Duration) bool {
	return slices.ContainsFunc(gaps, func(g Gap) bool { return g.overlaps(t.Add(-margin), t.Add(margin)) })
}

// without returns the parts of the gaps that the others do not overlap.
func without(gaps, others []Gap) []Gap {
	for _, o := range others {
		var rest []Gap
		for _, g := range gaps {
			before, after := g, g
			before.Until, after.From = o.From, o.Until
			if !g.overlaps(o.From, o.Until) {
				rest = append(rest, g)
				continue
			}
			if g.From.Before(o.From) {
				rest = append(rest, before)
			}
			if !o.Until.IsZero() && (g.Until.IsZero() || g.Until.After(o.Until)) {
				rest = append(rest, after)
			}
		}
		gaps = rest
	}
	return gaps
}

// Read returns the changes that q and wanted select, with all gaps of this server. It also returns the time after which the changes
// that stay in memory are complete.
func (l *Log) Read(q Window, wanted func(*Change) bool) (e *Excerpt, since time.Time) {
	l.mu.Lock()
	rows, present := l.healthRows(), maps.Clone(l.unusual)
	e, since = &Excerpt{Gaps: l.allGaps()}, l.began
	for _, queue := range l.queues[keyQueue:] {
		rows, since = append(rows, queue.changes...), later(since, queue.dropped)
	}
	l.mu.Unlock()
	inRange := func(c *Change) bool {
		return !c.At.IsZero() && !c.At.Before(q.From) && (q.Until.IsZero() || !c.At.After(q.Until))
	}
	rows = inOrder(slices.DeleteFunc(rows, func(c *Change) bool { return (q.At.IsZero() && !inRange(c)) || !wanted(c) }))
	if !q.At.IsZero() {
		recorded := !slices.ContainsFunc(e.Gaps, func(g Gap) bool { return g.Cause == Unrecorded && g.overlaps(q.At, q.At) })
		e.Failures = slices.DeleteFunc(failuresAt(q.At, rows, present), func(f Failure) bool { return !recorded && f.From.IsZero() })
	}
	e.Changes = slices.DeleteFunc(rows, func(c *Change) bool { return !inRange(c) })
	if q.Within != nil {
		e.Changes = within(q.Within, e.Changes)
	}
	e.cut(q)
	return e, since
}

// within keeps the sorted rows that lie in another server's gaps. It also keeps the next row of each name that they leave in an unusual
// state, because that server may never have seen the name.
func within(gaps []Gap, rows []*Change) []*Change {
	pending := map[subject]bool{}
	return slices.DeleteFunc(rows, func(c *Change) bool {
		missed, follows := inGaps(gaps, c.At, observerLag), pending[c.subject()]
		if c.Kind == Name {
			pending[c.subject()] = missed && !c.isUsual()
		}
		return !missed && !follows
	})
}

// failuresAt derives the failures at a moment from sorted rows, and from the last rows of what fails at present. The first row after
// that moment decides, because the queues drop the oldest rows first.
func failuresAt(at time.Time, rows []*Change, present map[subject]*Change) (all []Failure) {
	type chain struct{ first, last, next, end *Change } // first and last have the state up to the moment; end leaves that of next.From
	chains := map[subject]*chain{}
	var order []*chain
	for _, c := range rows {
		if c.Kind != Check && !c.Kind.IsObserved() {
			continue
		}
		ch := chains[c.subject()]
		if ch == nil {
			ch = new(chain)
			chains[c.subject()], order = ch, append(order, ch)
		}
		if c.At.After(at) {
			if ch.next = cmp.Or(ch.next, c); ch.end == nil && c.To != ch.next.From {
				ch.end = c
			}
			continue
		}
		if ch.last == nil || ch.last.To != c.To || c.From != c.To {
			ch.first = c
		}
		ch.last = c
	}
	for _, ch := range order {
		state := ch.last
		switch {
		case state != nil && state.Verb == Gone:
			if at.Sub(state.At) > GoneFor {
				continue
			}
			if ch.next != nil && ch.next.From != state.To {
				ch.end = nil
			}
		case ch.next == nil:
			if now := present[state.subject()]; now == nil || now.To != state.To {
				continue
			}
		case state == nil || state.To != ch.next.From:
			c := ch.next
			state, ch.first = &Change{Kind: c.Kind, Verb: Changed, ID: c.ID, Name: c.Name, Node: c.Node, Service: c.Service, To: c.From}, nil
		}
		if !fails(state.To) {
			continue
		}
		f := Failure{State: state}
		if ch.first != nil {
			f.From, f.InexactFrom = ch.first.At, ch.first.Inexact
		}
		if ch.end != nil {
			f.Until, f.InexactUntil = ch.end.At, ch.end.Inexact
		}
		all = append(all, f)
	}
	return all
}

// cut sorts the lists, and applies the limit.
func (e *Excerpt) cut(q Window) {
	newestFirst := func(a, b *Change) int { return compareTimes(b, a) }
	slices.SortFunc(e.Changes, newestFirst)
	e.More = e.More || max(len(e.Changes), len(e.Failures)) > q.Limit
	if len(e.Changes) > q.Limit && !q.At.IsZero() {
		slices.SortStableFunc(e.Changes, func(a, b *Change) int { return cmp.Compare(a.At.Sub(q.At).Abs(), b.At.Sub(q.At).Abs()) })
		slices.SortFunc(e.Changes[:q.Limit], newestFirst)
	}
	rank := func(f Failure) int { return slices.Index([]Kind{Name, Leader, Datacenter, Check}, f.State.Kind) }
	slices.SortStableFunc(e.Failures, func(a, b Failure) int { return cmp.Or(rank(a)-rank(b), b.From.Compare(a.From)) })
	e.Changes, e.Failures = slices.Clip(e.Changes[:min(len(e.Changes), q.Limit)]), e.Failures[:min(len(e.Failures), q.Limit)]
}

// Wants returns the gaps that matter to q, and that another server may fill.
func (e *Excerpt) Wants(q Window) []Gap {
	return slices.DeleteFunc(slices.Clone(e.Gaps), func(g Gap) bool {
		spans := func(f Failure) bool { return g.overlaps(f.From, f.Until) }
		hidesGone := !q.At.IsZero() && g.overlaps(q.At.Add(-GoneFor), q.At)
		return g.Cause == Evicted || !(g.overlaps(q.From, q.Until) || hidesGone || slices.ContainsFunc(e.Failures, spans))
	})
}

// Fill fills the gaps of e with another server's answer to q, as far as that server has none itself.
func (e *Excerpt) Fill(q Window, peer *Excerpt) {
	wanted := e.Wants(q)
	filled := without(wanted, peer.Gaps)
	if len(filled) == 0 {
		return
	}
	closed := slices.DeleteFunc(slices.Clone(wanted), func(g Gap) bool { return len(without([]Gap{g}, filled)) > 0 })
	e.Changes = slices.DeleteFunc(e.Changes, func(c *Change) bool {
		return (c.Inexact && inGaps(closed, c.At, 0)) || (!c.Inexact && c.Kind.IsObserved() && inGaps(filled, c.At, 0))
	})
	for _, c := range peer.Changes {
		missed := inGaps(filled, c.At, observerLag) || (c.Kind == Name && !inGaps(wanted, c.At, observerLag))
		if c.Kind.IsHealth() && missed && (!c.Kind.IsObserved() || !inGaps(peer.Gaps, c.At.Add(time.Nanosecond), 0)) {
			e.Changes = append(e.Changes, c)
		}
	}
	e.Changes = withoutSuperseded(withoutRepeats(e.Changes))
	if !q.At.IsZero() && inGaps(filled, q.At, 0) {
		own := e.Failures
		e.Failures = slices.Clone(peer.Failures)
		e.refine(own, nil)
	} else {
		e.refine(peer.Failures, filled)
	}
	evictions := slices.DeleteFunc(slices.Clone(e.Gaps), func(g Gap) bool { return g.Cause != Evicted })
	e.Gaps = slices.DeleteFunc(e.Gaps, func(g Gap) bool { return g.Cause == Evicted })
	e.Gaps, e.More = append(without(e.Gaps, filled), evictions...), e.More || peer.More
	e.cut(q)
}

// withoutRepeats drops the rows that two servers both have.
func withoutRepeats(rows []*Change) []*Change {
	type identity struct {
		subject
		index uint64
		to    catalog.Status
	}
	slices.SortStableFunc(rows, compareTimes)
	seen := map[identity]*Change{}
	return slices.DeleteFunc(rows, func(c *Change) bool {
		id := identity{c.subject(), c.Index, c.To}
		if c.Kind.IsObserved() {
			id.to = ""
		}
		last := seen[id]
		seen[id] = c
		switch {
		case last == nil, !c.Kind.IsHealth():
			return false
		case c.Kind.IsObserved():
			return last.sameState(c) && c.At.Sub(last.At) <= 2*observerLag
		}
		return c.At.Sub(last.At) <= maxAhead // otherwise the index is that of another cluster
	})
}

// withoutSuperseded drops the sorted rows with which a server has caught up after a gap, if another row has their transition. Such a row
// of a check is dated at the beginning of its gap, and any other at the end.
func withoutSuperseded(rows []*Change) []*Change {
	previous, superseded := map[subject]*Change{}, map[*Change]bool{}
	for _, c := range rows {
		switch last := previous[c.subject()]; {
		case last == nil:
		case c.Kind == Check && last.Inexact && !c.Inexact && c.From != last.To:
			superseded[last] = true
		case c.Kind.IsObserved() && last.sameState(c), c.Kind == Check && c.Inexact && last.To == c.To:
			superseded[c] = true
		}
		previous[c.subject()] = c
	}
	return slices.DeleteFunc(rows, func(c *Change) bool { return superseded[c] })
}

// refine takes the beginning and the end of each failure from a peer, if they lie in the filled gaps. It adds the names that have
// vanished in them.
func (e *Excerpt) refine(theirs []Failure, filled []Gap) {
	own := map[subject]int{}
	for i, f := range e.Failures {
		own[f.State.subject()] = i
	}
	for _, other := range theirs {
		i, ok := own[other.State.subject()]
		if !ok && other.State.Kind == Name && !other.From.IsZero() && inGaps(filled, other.From, 0) {
			e.Failures = append(e.Failures, other)
		}
		if !ok || other.State.To != e.Failures[i].State.To {
			continue
		}
		f := &e.Failures[i]
		isExact := !other.InexactFrom && (f.InexactFrom || inGaps(filled, other.From, 0))
		isEarlier := f.InexactFrom && f.State.Kind.IsObserved() && other.From.Before(f.From)
		if !other.From.IsZero() && (f.From.IsZero() || isExact || isEarlier) {
			f.State, f.From, f.InexactFrom = other.State, other.From, other.InexactFrom
		}
		if !other.Until.IsZero() && !other.InexactUntil && (f.InexactUntil || inGaps(filled, other.Until, 0)) {
			f.Until, f.InexactUntil = other.Until, false
		}
	}
}

// Finish keeps only the gaps that q concerns. A name whose answer was unknown is such a gap, and no failure.
func (e *Excerpt) Finish(q Window) {
	e.Gaps = slices.DeleteFunc(e.Gaps, func(g Gap) bool { return !g.overlaps(q.From, q.Until) })
	e.Failures = slices.DeleteFunc(e.Failures, func(f Failure) bool {
		if f.State.To == Unknown {
			e.Gaps = append(e.Gaps, Gap{From: f.From, Until: f.Until, Cause: Uncopied, Of: f.State.Name})
		}
		return f.State.To == Unknown
	})
	slices.SortStableFunc(e.Gaps, func(a, b Gap) int { return b.From.Compare(a.From) })
}
