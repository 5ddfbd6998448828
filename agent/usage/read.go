package usage

import (
	"maps"
	"slices"
	"time"

	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
)

// clockStep is the least step of the wall clock that is corrected.
const clockStep = 10 * time.Second

// content is a Table at one moment. The rows go on changing.
type content struct {
	now, since, interrupted stamp
	mode                    lookups.Mode
	loading                 bool
	rows                    map[lookups.Key]Row
}

// ago returns the time that lies an age back, and at least 1.
func (c *content) ago(age lookups.Age) stamp { return c.now - min(stamp(age), c.now-1) }

func (c *content) ageOf(s stamp) lookups.Age { return lookups.Age(c.now - min(s, c.now)) }

func (c *content) oldestKept() stamp { return c.ago(lookups.Age(lookups.Retention / time.Second)) }

func (t *Table) content() content {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if step := now.Round(0).Sub(t.clock.Round(0)) - now.Sub(t.clock); step.Abs() >= clockStep {
		t.followClock(step, stampOf(now))
	}
	t.clock = now
	for read := range t.open {
		t.Touch(t.allot(read.hit, stampOf(now)), lookups.ByHTTP, read.from, now)
	}
	return content{stampOf(now), t.since, t.interrupted, t.mode, t.loading, maps.Clone(t.rows)}
}

// followClock moves the times of this process after a step of the wall clock. A machine that boots with an old date would otherwise
// claim a long record without recent lookups. The caller holds mu.
func (t *Table) followClock(step time.Duration, now stamp) {
	moved := func(s stamp) stamp {
		if s >= t.started && step > 0 {
			s = stamp(min(int64(s)+int64(step/time.Second), int64(now)))
		}
		return min(s, now)
	}
	for _, n := range append(slices.Collect(maps.Values(t.rows)), overflow) {
		for way := range lookups.Ways {
			last := &t.at(n).last[way]
			old := last.Load()
			last.CompareAndSwap(old, moved(old))
		}
	}
	t.since, t.interrupted, t.started = moved(t.since), moved(t.interrupted), moved(t.started)
}

// expire frees the rows without a lookup in lookups.Retention.
func (t *Table) expire() {
	c := t.content()
	for key, n := range c.rows {
		if t.at(n).latest() >= c.oldestKept() {
			continue
		}
		t.mu.Lock()
		if t.rows[key] == n && t.at(n).allotted < c.oldestKept() {
			t.release(key)
			t.since = max(t.since, c.oldestKept()-1) // in case the clock is wrong
		}
		t.mu.Unlock()
	}
}

// Read answers the question of a server. It returns nil while the file is being read.
func (t *Table) Read(q *lookups.Question) *lookups.Answer {
	c := t.content()
	switch {
	case c.mode == lookups.Off:
		return &lookups.Answer{Doubt: lookups.NotRecording}
	case c.loading:
		return nil
	}
	a, first := &lookups.Answer{Last: map[lookups.Key]lookups.Age{}}, c.ago(q.Within)
	doubted := first
	doubt := func(cause inquiry.Cause, until stamp) {
		if until >= doubted {
			a.Doubt, a.DoubtAge, doubted = cause, c.ageOf(until), until
		}
	}
	doubt(lookups.Overflow, t.at(overflow).latest())
	doubt(lookups.Interrupted, c.interrupted)
	doubt(lookups.Short, c.since)
	keys := slices.Values(q.Keys)
	if len(q.Keys) == 0 {
		keys = maps.Keys(c.rows)
	}
	for key := range keys {
		r := t.at(c.rows[key]) // the row 0 stays empty
		if r.latest() < c.oldestKept() {
			continue
		}
		a.Last[key] = c.ageOf(r.latest())
		if len(q.Keys) > 0 && len(a.Rows) <= lookups.MaxAgentRows { // the server notices one row too many
			a.Rows = append(a.Rows, c.rowsOf(key, r, first)...)
		}
	}
	return a
}

func (c *content) rowsOf(key lookups.Key, r *row, first stamp) (rows []lookups.Row) {
	known, others := r.sources.Load().since(first)
	for way := range lookups.Way(lookups.Ways) {
		last := r.last[way].Load()
		if last < first {
			continue
		}
		row := lookups.Row{Key: key, Way: way, Age: c.ageOf(last)}
		for _, s := range known {
			if s.Way == way {
				row.Sources, row.MoreSources = append(row.Sources, s.Addr), others >= first
			}
		}
		rows = append(rows, row)
	}
	return rows
}
