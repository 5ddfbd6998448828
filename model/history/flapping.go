package history

import (
	"slices"
	"time"

	"consul.internal/model/catalog"
)

// A check flaps from its sixth transition within an hour that follows two short states. One row then replaces all further transitions,
// until a state has lasted a minute. That state gets the closing row, with its own time and output, and with the count. So every state of a
// minute keeps its times. For example, a check that changes every 10 s for a day leaves seven rows.

const (
	shortState = time.Minute
	flapWindow = time.Hour
	foldAfter  = 5 // the transitions that keep their rows
)

// transitions holds the times of a check's last transitions, oldest first.
type transitions [foldAfter]time.Time

// fold holds the state of a flapping check.
type fold struct {
	last  *Change
	count int
	heard time.Time // when last has arrived, by this server's clock
}

type flaps struct {
	recent map[subject]*transitions
	folded map[subject]*fold
	swept  time.Time
}

func (l *Log) addCheck(c *Change, now time.Time) {
	s := c.subject()
	before, times := l.unusual[s], l.recent[s]
	if before != nil { // two leaders' clocks may differ
		c.At = later(c.At, before.At)
	}
	if times != nil {
		c.At = later(c.At, times[foldAfter-1])
	}
	c.Routine = c.Verb != Changed || (before != nil && before.Verb == Created && c.To == catalog.Passing)
	if f := l.folded[s]; f != nil && (c.Routine || c.At.Sub(f.last.At) >= shortState) {
		l.closeFold(s, f)
	}
	if c.Routine {
		l.add(c)
		return
	}
	if times == nil {
		times = new(transitions)
		l.recent[s] = times
	}
	isShort := func(from, until time.Time) bool { return until.Sub(from) < shortState }
	switch f := l.folded[s]; {
	case f != nil:
		f.last, f.count, f.heard = c, f.count+1, now
	case c.At.Sub(times[0]) < flapWindow && isShort(times[foldAfter-2], times[foldAfter-1]) && isShort(times[foldAfter-1], c.At):
		first := *c
		first.To, l.folded[s] = Flapping, &fold{c, 1, now}
		l.add(&first)
	default:
		l.add(c)
	}
	copy(times[:], times[1:])
	times[foldAfter-1] = c.At
}

func (l *Log) closeFold(s subject, f *fold) {
	delete(l.folded, s)
	c := *f.last
	c.From, c.Count = Flapping, f.count
	l.add(&c)
}

// unfold closes the folds that are due.
func (l *Log) unfold(due func(*fold) bool) {
	var all []*fold
	for _, f := range l.folded {
		if due(f) {
			all = append(all, f)
		}
	}
	slices.SortFunc(all, func(a, b *fold) int { return compareTimes(a.last, b.last) })
	for _, f := range all {
		l.closeFold(f.last.subject(), f)
	}
}
