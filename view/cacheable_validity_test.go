package view_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/steer"
	"consul.internal/view"
)

// TestStampOfAbsentName checks that a new name changes the stamp for absent names only.
func TestStampOfAbsentName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		m := newMirror(t, newNetwork(s))
		want(t, "at first", say(m, t, "web"), "web: a/w")
		synctest.Wait()
		before := m.Validity("")
		s.apply(6, set("a", "d", "db", ""))
		synctest.Wait()
		after := m.Validity("")
		if before.Stamp(false) != after.Stamp(false) || before.Stamp(true) == after.Stamp(true) {
			t.Errorf("before %+v, after %+v", before, after)
		}
	})
}

// TestLasts checks that a fresh answer without a session expires before it is stale.
func TestLasts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		net := newNetwork(s)
		m := newMirror(t, net)
		want(t, "at first", say(m, t, "web"), "web: a/w")
		lasts := func() (view.State, time.Duration) {
			synctest.Wait()
			_, st, err := m.Service(view.NoWait(), "", "web")
			v := m.Validity("")
			return st, v.Lasts(st, err)
		}
		if _, d := lasts(); d != m.Validity("").Touch {
			t.Errorf("a current answer lasts %v", d)
		}
		net.isolate(true)
		time.Sleep(1500 * time.Millisecond)
		if st, d := lasts(); st.Stale || st.Age+d != steer.StaleAfter {
			t.Errorf("%+v lasts %v", st, d)
		}
	})
}

// TestNoWait checks that a lookup with NoWait fails where another one would wait, and subscribes for the next one.
func TestNoWait(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""), set("a", "d", "db", ""))
		m := newMirror(t, newNetwork(s))
		want(t, "at first", say(m, t, "web"), "web: a/w")
		synctest.Wait()
		if _, _, err := m.Service(view.NoWait(), "", "db"); !errors.Is(err, view.ErrWouldWait) {
			t.Errorf("a new name: %v", err)
		}
		synctest.Wait()
		if svc, st, err := m.Service(view.NoWait(), "", "db"); svc == nil || st.Stale || err != nil {
			t.Errorf("the second lookup: %v %+v %v", svc, st, err)
		}
		if svc, _, err := m.Service(view.NoWait(), "", "none"); svc != nil || err != nil {
			t.Errorf("an absent name: %v %v", svc, err)
		}
		time.Sleep(15 * time.Minute) // ends the subscriptions
		if _, _, err := m.Service(view.NoWait(), "", "db"); !errors.Is(err, view.ErrWouldWait) {
			t.Errorf("a last known name: %v", err)
		}
	})
}
