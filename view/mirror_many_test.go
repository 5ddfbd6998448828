package view_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// TestMirrorAnswersMoreThanItSubscribesTo checks that an agent answers all names if it has
// more of them than subscriptions. Many lookups time out before their answers arrive.
func TestMirrorAnswersMoreThanItSubscribesTo(t *testing.T) {
	const names = 10000
	bubble(t, func(t *testing.T) {
		s := newServer()
		changes := make([]changefeed.Change, names)
		for i := range changes {
			changes[i] = set("a", fmt.Sprint("i", i), fmt.Sprint("s", i), "")
		}
		s.apply(5, changes...)
		net := newNetwork(s)
		b := view.NewBudget(view.DefaultBudgetConfig())
		m := newMirror(t, net, func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Budget = b })
		limit := view.DefaultBudgetConfig().Subscriptions + 2 // the name index, and the name of the latest lookup
		check := func(when string) {
			t.Helper()
			wrong := 0
			for i := range names {
				if got := say(m, t, fmt.Sprint("s", i)); got != fmt.Sprintf("s%d: a/i%d", i, i) {
					wrong++
					if wrong == 1 {
						t.Errorf("%s: view of s%d = %s, want only a/i%d", when, i, got, i)
					}
				}
			}
			if n := len(net.subscribed()); wrong > 0 || n > limit {
				t.Errorf("%s: %d of %d are wrong; the server has %d subjects", when, wrong, names, n)
			}
		}
		check("one by one")
		check("again")
		for _, delay := range []time.Duration{60 * time.Millisecond, time.Millisecond} { // twice for each event
			net.count(func() { net.slow = func() time.Duration { return delay } })
			for first := 0; first < names; first += 1000 {
				for i := range 1000 {
					go m.Service(t.Context(), "", fmt.Sprint("s", (first+i)%names))
				}
				time.Sleep(time.Second) // for late answers
			}
		}
		net.count(func() { net.slow = nil })
		time.Sleep(5 * time.Second)
		synctest.Wait()
		check("after a burst")
		if subscriptions, known, _ := b.Used(); subscriptions != view.DefaultBudgetConfig().Subscriptions || known < names*9/10 {
			t.Errorf("%d subscribed, %d known", subscriptions, known)
		}

		// Names in use replace those that are not.
		time.Sleep(3 * time.Minute)
		for range 2 {
			for i := range 100 {
				say(m, t, fmt.Sprint("s", names-1-i))
			}
		}
		for i := range 100 {
			if name := fmt.Sprint("s", names-1-i); !net.subscribed()[svc(name)] {
				t.Fatalf("%s is in use and not subscribed to", name)
			}
		}
		net.isolate(true)
		time.Sleep(3 * time.Second)
		known := 0
		for i := range names {
			if say(m, t, fmt.Sprint("s", i)) == fmt.Sprintf("s%d: a/i%d stale", i, i) {
				known++
			}
		}
		if known < names*9/10 {
			t.Errorf("%d names are answered without servers", known)
		}
	})
}

// TestMirrorEvictsAwaitedName checks that a lookup gets the current answer, not the last known
// one, if its name is evicted while it waits for a server.
func TestMirrorEvictsAwaitedName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""), set("a", "d", "db", ""))
		budget := view.NewBudget(view.BudgetConfig{Names: 1, Bytes: 1 << 20})
		shared := func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Budget = budget }
		slow := newNetwork(s)
		slow.lag = 10 * time.Millisecond
		m, other := newMirror(t, slow, shared), newMirror(t, newNetwork(s), shared)
		evict := time.Now().Add(time.Minute) // uses are counted in whole seconds
		want(t, "at first", say(m, t, "web"), "web: a/w")
		<-time.After(time.Until(evict) - slow.lag/2)
		s.apply(6, set("b", "w", "web", ""))
		time.AfterFunc(time.Until(evict), func() { say(other, t, "db") })
		want(t, "evicted meanwhile", say(m, t, "web"), "web: a/w b/w")
	})
}

// TestMirrorKeepsRemovedNameRemoved checks that a last known answer does not return after the name
// index has denied the name.
func TestMirrorKeepsRemovedNameRemoved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		net := newNetwork(s)
		m := newMirror(t, net)
		want(t, "at first", say(m, t, "web"), "web: a/w")
		time.Sleep(15 * time.Minute) // the idle subscription ends
		s.apply(6, gone("a", "w"))
		time.Sleep(time.Second)
		net.isolate(true)
		unpin, err := m.Pin("web") // subscribes again, and gets no reply
		if err != nil {
			t.Fatal(err)
		}
		unpin()
		want(t, "by the index", say(m, t, "web"), "absent")
		time.Sleep(time.Second)
		want(t, "later", say(m, t, "web"), "absent")
	})
}
