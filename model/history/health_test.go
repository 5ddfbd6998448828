package history

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
)

// bench is a clock and a raft log for the Logs of several servers.
type bench struct {
	now     time.Time
	index   uint64
	status  map[string]catalog.Status
	running []*Log
}

func newBench() *bench { return &bench{now: time.Unix(1e9, 0), status: map[string]catalog.Status{}} }

// start starts a server from the lines of its file, and lets it catch up by a snapshot.
func (b *bench) start(lines []Line) *Log {
	l := New(func() time.Time { return b.now })
	l.Load(slices.Values(lines), time.Time{})
	var failing []Change
	for id, status := range b.status {
		if fails(status) {
			failing = append(failing, Change{Kind: Check, Node: "n", ID: id, Name: id, To: status})
		}
	}
	l.Reconcile(b.index, failing, func(_, id string) catalog.Status { return b.status[id] })
	l.Confirm(b.now, b.now, true)
	b.running = append(b.running, l)
	return l
}

func (b *bench) stop(l *Log) []Line {
	b.running = slices.DeleteFunc(b.running, func(other *Log) bool { return other == l })
	l.Stop()
	lines, _ := l.Unsaved(true)
	return lines
}

func (b *bench) pass(d time.Duration) time.Time {
	b.now = b.now.Add(d)
	for _, l := range b.running {
		l.Confirm(b.now, b.now, false)
	}
	return b.now
}

func (b *bench) set(id string, to catalog.Status) Change {
	b.index++
	c := Change{At: b.now, Entry: b.index, Kind: Check, Verb: Changed, Node: "n", ID: id, Name: id, From: b.status[id], To: to}
	if b.status[id] = to; c.From == "" {
		c.Verb = Created
	}
	for _, l := range b.running {
		l.Record(b.index, c, true)
	}
	return c
}

func (b *bench) observe(verb string, to catalog.Status) {
	for _, l := range b.running {
		l.Observe(Change{At: b.now, Kind: Name, Name: "db.service.consul", Service: "db", Verb: verb, To: to})
	}
}

// read reads at a server, which fills its gaps from the peers.
func read(l *Log, q Window, peers ...*Log) *Excerpt {
	everything := func(*Change) bool { return true }
	if q.Limit = 1 << 20; !q.At.IsZero() {
		q.From, q.Until = q.At.Add(-Around), q.At.Add(Around)
	}
	e, _ := l.Read(q, everything)
	for _, peer := range peers {
		theirs := q
		if theirs.Within = e.Wants(q); len(theirs.Within) > 0 {
			answer, _ := peer.Read(theirs, everything)
			e.Fill(q, answer)
		}
	}
	e.Finish(q)
	return e
}

// chain lists the states of an object, oldest first.
func chain(e *Excerpt, name string) string {
	var states []string
	for _, c := range slices.Backward(e.Changes) {
		if c.Name == name {
			states = append(states, map[bool]string{true: "~"}[c.Inexact]+string(c.To))
		}
	}
	return strings.Join(states, " ")
}

func wantFailure(t *testing.T, e *Excerpt, from, until time.Time) {
	t.Helper()
	if len(e.Failures) != 1 || !e.Failures[0].From.Equal(from) || !e.Failures[0].Until.Equal(until) {
		t.Errorf("got the failures %+v, want one from %v until %v", e.Failures, from, until)
	}
}

func TestOldFailureIsListed(t *testing.T) {
	for _, age := range []time.Duration{3 * 24 * time.Hour, MaxAge + time.Hour} {
		b := newBench()
		l := b.start(nil)
		b.set("db", catalog.Passing)
		from := b.pass(time.Hour)
		b.set("db", catalog.Critical)
		at := b.pass(age)
		until := b.pass(time.Hour)
		wantFailure(t, read(l, Window{At: at}), from, time.Time{})
		l = b.start(b.stop(l))
		b.set("db", catalog.Passing)
		if age > MaxAge {
			from = time.Time{} // its row has expired
		}
		b.pass(time.Hour)
		wantFailure(t, read(l, Window{At: at}), from, until)
		if e := read(l, Window{At: b.now}); len(e.Failures) > 0 {
			t.Errorf("after the recovery, got the failures %+v", e.Failures)
		}
	}
}

func TestFlappingKeepsEarlierFailure(t *testing.T) {
	const checks = 1000
	b := newBench()
	l := b.start(nil)
	setAll := func(to catalog.Status) {
		for i := range checks {
			b.set(fmt.Sprint(i), to)
		}
	}
	setAll(catalog.Passing)
	b.set("db", catalog.Passing)
	from := b.pass(time.Minute)
	b.set("db", catalog.Critical)
	until := b.pass(48 * time.Second)
	b.set("db", catalog.Passing)
	steps := 24 * 360
	if testing.Short() {
		steps = 2 * 360 // longer than flapWindow
	}
	for step := range steps {
		b.pass(10 * time.Second)
		setAll([]catalog.Status{catalog.Critical, catalog.Passing}[step%2])
	}
	last := b.now
	b.pass(shortState)
	if rows := len(l.queues[checkQueue].changes) - 2; rows > 7*checks {
		t.Errorf("got %d rows, want at most %d", rows, 7*checks)
	}
	wantFailure(t, read(l, Window{At: from.Add(time.Second)}), from, until)
	e := read(l, Window{})
	if got, want := chain(e, "7"), "passing critical passing critical passing critical flapping passing"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if c := e.Changes[0]; c.Count != steps-foldAfter || !c.At.Equal(last) {
		t.Errorf("the closing row is %+v, want the count %d and the time %v", c, steps-foldAfter, last)
	}
}

func TestLongStatesAreNeverFolded(t *testing.T) {
	b := newBench()
	l := b.start(nil)
	for step := range 40 {
		b.set("db", []catalog.Status{catalog.Passing, catalog.Critical}[step%2])
		b.pass([]time.Duration{5 * time.Second, shortState}[step%2])
	}
	if got := chain(read(l, Window{}), "db"); strings.Count(got, "critical") != 20 {
		t.Errorf("got %q, want 20 failures", got)
	}
}

func TestEvictionIsAGap(t *testing.T) {
	b := newBench()
	l := b.start(nil)
	b.set("db", catalog.Passing)
	b.pass(time.Hour)
	b.set("db", catalog.Critical)
	for i := range 20_000 { // deploys
		b.pass(time.Second)
		b.set(fmt.Sprint(i), catalog.Passing)
	}
	for _, l := range []*Log{l, b.start(b.stop(l))} {
		e := read(l, Window{})
		evicted := func(g Gap) bool { return g.Cause == Evicted && g.Of == "instances and nodes" }
		if chain(e, "db") != "critical" || !slices.ContainsFunc(e.Gaps, evicted) {
			t.Errorf("got %q and the gaps %v, want the failure and an eviction", chain(e, "db"), e.Gaps)
		}
	}
}

func TestReplayAddsNoRow(t *testing.T) {
	b := newBench()
	l := b.start(nil)
	entries := []Change{b.set("db", catalog.Passing), b.set("db", catalog.Critical), b.set("db", catalog.Passing)}
	b.pass(time.Minute)
	l = b.start(b.stop(l))
	for _, c := range entries {
		l.Record(c.Entry, c, true)
	}
	if got := chain(read(l, Window{}), "db"); got != "passing critical passing" {
		t.Errorf("got %q", got)
	}
}

func TestPeerFillsGap(t *testing.T) {
	for _, keepsFile := range []bool{true, false} {
		b := newBench()
		l, peer := b.start(nil), b.start(nil)
		began := b.pass(time.Minute)
		b.set("short", catalog.Passing)
		b.set("long", catalog.Passing)
		b.pass(time.Minute)
		lines := b.stop(l)
		b.pass(time.Minute)
		b.set("short", catalog.Critical)
		b.pass(time.Minute)
		b.set("short", catalog.Passing)
		from := b.pass(time.Minute)
		b.set("long", catalog.Critical)
		b.pass(time.Minute)
		if !keepsFile {
			lines = nil
		}
		l = b.start(lines)
		until := b.pass(time.Hour)
		b.set("long", catalog.Passing)

		if e := read(l, Window{From: began}); strings.Contains(chain(e, "short"), "critical") || len(e.Gaps) != 1 {
			t.Errorf("alone, the server has %q and the gaps %v, want no failure and a gap", chain(e, "short"), e.Gaps)
		}
		e := read(l, Window{From: began}, peer, peer)
		if got := chain(e, "short") + ", " + chain(e, "long"); got != "passing critical passing, passing critical passing" || len(e.Gaps) > 0 {
			t.Errorf("got %q and the gaps %v, want each failure once", got, e.Gaps)
		}
		wantFailure(t, read(l, Window{At: until.Add(-time.Minute)}, peer), from, until)
	}
}

// TestSharedGap has a change that all servers have missed, as with a restore. Their gaps begin at different times.
func TestSharedGap(t *testing.T) {
	b := newBench()
	l, peer := b.start(nil), b.start(nil)
	b.set("db", catalog.Critical)
	b.pass(time.Minute)
	own := b.stop(l)
	b.pass(time.Second)
	theirs := b.stop(peer)
	b.set("db", catalog.Passing)
	b.pass(time.Second)
	l, peer = b.start(own), b.start(theirs)
	b.pass(time.Minute)
	for _, e := range []*Excerpt{read(l, Window{}, peer), read(peer, Window{}, l), read(b.start(nil), Window{}, l, peer)} {
		if got := chain(e, "db"); got != "critical ~passing" {
			t.Errorf("got %q, want the failure and its end", got)
		}
	}
}

func TestTwoPeersFillOneGap(t *testing.T) {
	b := newBench()
	l, early, late := b.start(nil), b.start(nil), b.start(nil)
	began := b.pass(time.Minute)
	b.set("db", catalog.Passing)
	b.pass(time.Minute)
	own, ofLate := b.stop(l), b.stop(late)
	b.pass(time.Minute)
	late = b.start(ofLate)
	b.pass(time.Minute)
	b.stop(early)
	b.pass(time.Minute)
	b.set("db", catalog.Critical)
	b.pass(time.Minute)
	l = b.start(own)
	if e := read(l, Window{From: began}, early, late); chain(e, "db") != "passing critical" || len(e.Gaps) > 0 {
		t.Errorf("got %q and the gaps %v, want the failure once", chain(e, "db"), e.Gaps)
	}
}

func TestNewServerKeepsAgeOfOutage(t *testing.T) {
	b := newBench()
	meet := func() *Log {
		l := New(func() time.Time { return b.now })
		l.Observe(Change{At: b.now, Kind: Name, Name: "db.service.consul", Verb: Unanswered, To: catalog.Critical})
		l.Confirm(b.now, b.now, true)
		b.pass(time.Hour)
		return l
	}
	from := b.now
	peer, l := meet(), meet()
	wantFailure(t, read(l, Window{At: b.now}, peer), from, time.Time{})
}

func TestNewPeerAddsNoElection(t *testing.T) {
	b := newBench()
	elect := func(l *Log) {
		l.Observe(Change{At: b.now, Kind: Leader, Verb: Elected, Name: "s1", To: catalog.Passing})
	}
	l := b.start(nil)
	elect(l)
	b.pass(time.Minute)
	own := b.stop(l)
	b.pass(time.Minute)
	peer := b.start(nil)
	elect(peer)
	b.pass(time.Minute)
	if got := chain(read(b.start(own), Window{}, peer), "s1"); got != "passing" {
		t.Errorf("got %q, want one election", got)
	}
}

func TestNameVanishesInGap(t *testing.T) {
	b := newBench()
	peer := b.start(nil)
	from := b.pass(time.Minute)
	b.observe(Gone, catalog.Critical)
	b.pass(time.Minute)
	l := b.start(nil)
	at := b.pass(30 * time.Minute)
	until := b.pass(time.Minute)
	b.observe(Answered, catalog.Passing)
	wantFailure(t, read(l, Window{At: at}, peer), from, until)
	if got := chain(read(l, Window{}, peer), "db.service.consul"); got != "critical passing" {
		t.Errorf("got %q, want the failure with its end", got)
	}
}

func TestGoneCountsForAnHour(t *testing.T) {
	b := newBench()
	l := b.start(nil)
	from := b.pass(time.Minute)
	b.observe(Gone, catalog.Critical)
	b.pass(2 * GoneFor)
	wantFailure(t, read(l, Window{At: from.Add(GoneFor)}), from, time.Time{})
	if e := read(l, Window{At: from.Add(GoneFor + time.Minute)}); len(e.Failures) > 0 {
		t.Errorf("got the failures %+v, want none", e.Failures)
	}
}

func TestIdleLogSavesNothing(t *testing.T) {
	b := newBench()
	l := b.start(nil)
	b.set("db", catalog.Critical)
	b.observe(Unanswered, catalog.Critical)
	l.Unsaved(false)
	for range 48 * 60 {
		b.pass(time.Minute)
		b.observe(Unanswered, catalog.Critical)
	}
	if lines, replace := l.Unsaved(false); len(lines) > 0 || replace {
		t.Errorf("got %d lines to save, and replace = %t", len(lines), replace)
	}
}

func BenchmarkRead(b *testing.B) {
	for _, rows := range []int{100, 25_000} {
		world := newBench()
		l := world.start(nil)
		for i := range rows {
			world.pass(time.Minute)
			world.set(fmt.Sprint(i%99), []catalog.Status{catalog.Passing, catalog.Critical}[i%2])
		}
		for name, q := range map[string]Window{"last hour": {From: world.now.Add(-time.Hour)}, "at": {At: world.now.Add(-time.Hour)}} {
			b.Run(fmt.Sprint(name, "/", rows), func(b *testing.B) {
				for b.Loop() {
					read(l, q)
				}
			})
		}
	}
}
