package history

import (
	"iter"
	"maps"
	"slices"
	"time"

	"consul.internal/internal/notify"
)

// maxUnsaved bounds the lines that wait for a slow disk. Beyond it, the next write replaces the file.
const maxUnsaved = 1 << 16

// Line is a line of the file that holds the rows about health. One field is set.
type Line struct {
	Row *Change `json:",omitempty"`
	Gap *Gap    `json:",omitempty"`
}

// saving tracks what the file lacks.
type saving struct {
	hasFile    bool
	unsaved    []Line
	overflowed bool
	changed    chan struct{}
	replayed   uint64 // the last log entry of which the file had a row
}

func (s *saving) save(line Line) {
	if !s.hasFile {
		return
	}
	if s.unsaved = append(s.unsaved, line); len(s.unsaved) > maxUnsaved {
		s.unsaved, s.overflowed = nil, true
	}
	notify.Signal(s.changed)
}

// Changed signals that there is something to save.
func (l *Log) Changed() <-chan struct{} { return l.changed }

// Unsaved returns the lines to append to the file. If whole is set, or too many have waited, they replace the file instead.
func (l *Log) Unsaved(whole bool) (lines []Line, replace bool) {
	l.mu.Lock()
	lines, replace = l.unsaved, whole || l.overflowed
	l.unsaved, l.overflowed = nil, false
	if !replace {
		l.mu.Unlock()
		return lines, false
	}
	rows, gaps := l.healthRows(), l.allGaps()
	l.mu.Unlock()
	lines = nil
	for _, c := range inOrder(rows) {
		lines = append(lines, Line{Row: c})
	}
	for _, g := range gaps {
		lines = append(lines, Line{Gap: &g})
	}
	return lines, true
}

// healthRows returns all rows about health, in no order and some twice. The caller holds l.mu.
func (l *Log) healthRows() []*Change {
	rows := slices.Collect(maps.Values(l.unusual))
	for _, q := range l.queues[:keyQueue] {
		rows = append(rows, q.changes...)
	}
	return rows
}

// inOrder sorts rows from old to new, and drops the repeated ones.
func inOrder(rows []*Change) []*Change {
	slices.SortFunc(rows, compareTimes)
	return slices.CompactFunc(rows, func(a, b *Change) bool { return compareTimes(a, b) == 0 && a.To == b.To })
}

// evictable names the rows of the queues that outlast a restart.
func evictable() []string {
	return []string{"checks", "instances and nodes", "names", "leaders and datacenters"}
}

// allGaps includes the evictions, and ends with a gap that lasts. The caller holds l.mu.
func (l *Log) allGaps() []Gap {
	gaps := slices.Clone(l.gaps)
	for i, rows := range evictable() {
		if until := l.queues[i].dropped; !until.IsZero() {
			gaps = append(gaps, Gap{Until: until, Cause: Evicted, Of: rows})
		}
	}
	if l.open != nil {
		gaps = append(gaps, *l.open)
	}
	return gaps
}

// Load adds the lines of the file, and must precede all changes. An empty Line marks a damaged one. The server is known to have
// saved all rows up to the time alive, which may be zero.
func (l *Log) Load(lines iter.Seq[Line], alive time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var known time.Time // the newest time in the file so far
	damaged, unrecorded := false, l.open
	for line := range lines {
		if line != (Line{}) && l.open == unrecorded {
			l.open = nil
		}
		var at time.Time
		switch g, c := line.Gap, line.Row; {
		case c != nil && c.Kind.IsHealth():
			if l.keep(c); c.Index != 0 && !c.Inexact {
				l.lastEntry, l.lastTime = c.Index, later(l.lastTime, c.At)
			}
			at = c.At
		case g == nil:
			damaged = true
		case g.Cause == Evicted && slices.Contains(evictable(), g.Of):
			q := &l.queues[slices.Index(evictable(), g.Of)]
			q.dropped = later(q.dropped, g.Until)
		case g.Until.IsZero():
			l.open, at = g, g.From
		default:
			l.closeGap(*g)
			at = g.Until
		}
		if damaged && at.After(known) {
			l.closeGap(Gap{From: known, Until: at, Cause: Damaged})
			damaged = false
		}
		known = later(known, at)
	}
	l.hasFile, l.replayed = true, l.lastEntry
	if damaged || alive.After(l.now()) {
		alive = time.Time{}
	}
	l.beginGap(later(known, alive), Down)
	l.sweep(l.now())
}

// Stop ends the record of a server that shuts down.
func (l *Log) Stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unfold(func(*fold) bool { return true })
	l.beginGap(l.confirmed, Down)
}
