package history

import (
	"maps"
	"slices"
	"time"

	"consul.internal/model/catalog"
)

// The rows about health form one chain of transitions for each check, name and datacenter, and one for the leader. The invariant is that
// every transition outside a Gap has its row, unless it is folded (flapping.go). After a gap, an inexact row brings each chain up to the
// present state. A chain without rows is in its usual state.

const (
	// GoneFor is how long a name without any registered instance counts as failing.
	GoneFor = time.Hour
	// maxAhead is how far a leader's clock may be ahead before a server uses its own clock for the entries.
	maxAhead = time.Minute
	maxGaps  = 1000
)

// Gap is a time in which a server may have missed changes of health.
type Gap struct {
	From  time.Time `json:",omitzero"` // zero for the time before the record
	Until time.Time `json:",omitzero"` // zero while the gap lasts
	Cause Cause
	Of    string `cbor:",omitempty" json:",omitempty"` // the rows that are missing, if not all
}

// Cause says why there is a Gap.
type Cause string

const (
	Unrecorded Cause = "the record had not begun"
	Down       Cause = "the server was down"
	Behind     Cause = "the server had no leader, or was behind it"
	Replaced   Cause = "the server has loaded a snapshot"
	Damaged    Cause = "the file of the record is damaged"
	Evicted    Cause = "newer rows have taken the room"
	Uncopied   Cause = "the server had no full copy of another datacenter"
)

// health is the part of a Log that only the rows about health need. Log.mu guards it.
type health struct {
	// unusual has the last row of each object that is not in its usual state, even if its queue has dropped that row.
	unusual map[subject]*Change
	flaps

	gaps      []Gap
	open      *Gap
	confirmed time.Time // the rows were complete up to this time

	// lastEntry and lastTime belong to the newest row from the raft log.
	lastEntry uint64
	lastTime  time.Time

	saving
}

func newHealth() health {
	return health{
		unusual: map[subject]*Change{}, open: &Gap{Cause: Unrecorded}, saving: saving{changed: make(chan struct{}, 1)},
		flaps: flaps{recent: map[subject]*transitions{}, folded: map[subject]*fold{}},
	}
}

// addEntry adds a row from the raft log, unless a restart has applied its entry a second time.
func (l *Log) addEntry(c *Change, now time.Time) {
	if c.At.IsZero() || c.At.Sub(now) > maxAhead {
		c.At = now
	}
	if c.Entry <= l.replayed && !c.At.After(l.lastTime) { // another cluster has lower indexes, but later times
		return
	}
	c.Index, l.lastEntry, l.lastTime = c.Entry, c.Entry, later(l.lastTime, c.At)
	if c.Kind == Check {
		l.addCheck(c, now)
	} else {
		l.add(c)
	}
}

// add appends a row to its chain, and has it saved.
func (l *Log) add(c *Change) {
	l.keep(c)
	l.save(Line{Row: c})
}

func (l *Log) keep(c *Change) {
	l.enqueue(c)
	switch {
	case c.Kind == Instance, c.Kind == Node:
	case c.isUsual():
		delete(l.unusual, c.subject())
	default:
		l.unusual[c.subject()] = c
	}
}

// Observe adds a row if c describes a new state of a name, a datacenter or the leader. It fills in From and Inexact.
func (l *Log) Observe(c Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.unusual[c.subject()]
	switch {
	case last == nil && c.isUsual(), last != nil && last.sameState(&c):
		return
	case last == nil:
		c.From = catalog.Passing
	default:
		c.From, c.At = last.To, later(c.At, last.At.Add(time.Nanosecond))
	}
	c.Inexact = l.open != nil && c.Kind != Leader
	l.add(new(c))
}

// Unusual returns the last rows of the objects of a kind that are not in their usual state.
func (l *Log) Unusual(kind Kind) (rows []*Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for s, c := range l.unusual {
		if s.kind == kind {
			rows = append(rows, c)
		}
	}
	slices.SortFunc(rows, compareTimes)
	return rows
}

// Reconcile brings the chains of the checks up to a state that has come from a snapshot or a replay. failing has a row for each failing
// check of that state, and status returns "" for a check that it lacks. The rows get the earliest possible time, because the entries
// that follow bring their own.
func (l *Log) Reconcile(index uint64, failing []Change, status func(node, id string) catalog.Status) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unfold(func(*fold) bool { return true })
	var at time.Time
	if l.open != nil && !l.open.From.IsZero() {
		at = later(l.open.From, l.lastTime)
	}
	var rows []*Change
	for s, last := range l.unusual {
		if s.kind != Check {
			continue
		}
		if now := status(last.Node, last.ID); !fails(now) {
			c := &Change{Kind: Check, Verb: Changed, ID: last.ID, Name: last.Name, Node: last.Node, Service: last.Service, From: last.To, To: now}
			if rows = append(rows, c); now == "" {
				c.Verb = Deleted
			}
		}
	}
	for _, c := range failing {
		c.Verb, c.From = Changed, catalog.Passing
		if last := l.unusual[c.subject()]; last != nil {
			c.From = last.To
		}
		if c.From != c.To {
			rows = append(rows, new(c))
		}
	}
	slices.SortFunc(rows, compareTimes)
	for _, c := range rows {
		c.At, c.Index, c.Inexact = at, index, true
		l.add(c)
	}
}

// HasGap reports whether a gap lasts.
func (l *Log) HasGap() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open != nil
}

// Interrupt begins a gap at the time of the last confirmation, unless one lasts already.
func (l *Log) Interrupt(cause Cause) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.beginGap(l.confirmed, cause)
}

func (l *Log) beginGap(from time.Time, cause Cause) {
	if l.open == nil {
		l.open = &Gap{From: from, Cause: cause}
		l.save(Line{Gap: new(*l.open)})
	}
}

// Confirm records that the rows are complete up to asOf. If the caller has observed everything at the time now, ends is set, and a gap
// ends then. Confirm also drops and closes what is due.
func (l *Log) Confirm(asOf, now time.Time, ends bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open != nil && ends {
		closed := *l.open
		closed.Until, asOf = now, now
		l.closeGap(closed)
		l.save(Line{Gap: &closed})
	}
	if l.open == nil {
		l.confirmed = later(l.confirmed, asOf)
	}
	l.unfold(func(f *fold) bool { return now.Sub(f.heard) >= shortState })
	if now.Sub(l.swept) >= time.Minute {
		l.sweep(now)
	}
}

func (l *Log) closeGap(g Gap) {
	if l.open != nil && l.open.From.Equal(g.From) {
		l.open = nil
	}
	if l.gaps = append(l.gaps, g); len(l.gaps) > maxGaps {
		l.gaps[1].From, l.gaps = l.gaps[0].From, l.gaps[1:]
	}
}

// sweep drops what has expired. The file keeps it until it is rewritten.
func (l *Log) sweep(now time.Time) {
	l.swept = now
	for i := range keyQueue {
		for q := &l.queues[i]; len(q.changes) > 0 && now.Sub(q.changes[0].At) > MaxAge; {
			q.pop()
		}
	}
	l.gaps = slices.DeleteFunc(l.gaps, func(g Gap) bool { return now.Sub(g.Until) > MaxAge })
	maps.DeleteFunc(l.recent, func(_ subject, t *transitions) bool { return now.Sub(t[len(t)-1]) > flapWindow })
	maps.DeleteFunc(l.unusual, func(_ subject, c *Change) bool { return c.Verb == Gone && now.Sub(c.At) > GoneFor })
}
