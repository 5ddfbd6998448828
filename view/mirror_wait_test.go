package view_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestMirrorWaitIndex checks that WaitIndex returns when the mirror has the change: of
// a name with a subscription, of a new one, and of a removed one.
func TestMirrorWaitIndex(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""), set("a", "x", "old", ""))
		net := newNetwork(s)
		m := newMirror(t, net)
		want(t, "at first", say(m, t, "web"), "web: a/w")
		begun := time.Now()
		time.AfterFunc(200*time.Millisecond, func() { // the server applies the change late
			s.apply(9, set("b", "w", "web", ""), set("b", "n", "new", ""), gone("a", "x"))
		})
		for _, index := range []uint64{9, 8} {
			if err := m.WaitIndex(t.Context(), index); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(begun); took != 200*time.Millisecond {
			t.Errorf("waited %v for a change that came after 200 ms", took)
		}
		want(t, "a subscribed name", say(m, t, "web"), "web: a/w b/w")
		want(t, "a new name", say(m, t, "new"), "new: b/n")
		want(t, "a name that is gone", say(m, t, "old"), "absent")

		// A log entry that changes no name counts too.
		s.applied.Store(12)
		if err := m.WaitIndex(t.Context(), 12); err != nil || time.Since(begun) > 400*time.Millisecond {
			t.Errorf("an entry without a change of names: %v after %v", err, time.Since(begun))
		}
	})
}

func TestMirrorWaitIndexOverSessions(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		net := newNetwork(s)
		m := newMirror(t, net)
		want(t, "at first", say(m, t, "web"), "web: a/w")
		net.isolate(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := m.WaitIndex(ctx, 7); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without a server: %v", err)
		}
		s.apply(7, set("b", "w", "web", ""))
		time.AfterFunc(time.Second, func() { net.isolate(false) })
		if err := m.WaitIndex(t.Context(), 7); err != nil {
			t.Fatal(err)
		}
		want(t, "with the next session", say(m, t, "web"), "web: a/w b/w")

		// The mirror leaves a server that is behind only once, because all servers may
		// be.
		opened := net.sessionsEver()
		ctx, cancel = context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := m.WaitIndex(ctx, 100); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("an index that never comes: %v", err)
		}
		time.Sleep(5 * time.Second)
		if n := net.sessionsEver(); n != opened+1 {
			t.Errorf("%d sessions were opened meanwhile, want 1", n-opened)
		}
		s.apply(100, gone("b", "w"))
		if err := m.WaitIndex(t.Context(), 100); err != nil {
			t.Fatal(err)
		}
		want(t, "when it comes", say(m, t, "web"), "web: a/w")
	})
}

// TestMirrorWaitIndexLeavesLaggingServer checks that a mirror leaves a server that is
// far behind.
func TestMirrorWaitIndexLeavesLaggingServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		slow, good := newServer(), newServer()
		slow.apply(5, set("a", "w", "web", ""))
		good.apply(5, set("a", "w", "web", ""))
		m := newMirror(t, newNetwork(slow, good))
		want(t, "at first", say(m, t, "web"), "web: a/w")
		good.apply(7, set("b", "w", "web", ""))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := m.WaitIndex(ctx, 7); err != nil {
			t.Fatal(err)
		}
		want(t, "at the other server", say(m, t, "web"), "web: a/w b/w")
	})
}

// TestMirrorReachNameIsNobodys checks that the name which WaitIndex uses cannot be
// looked up.
func TestMirrorReachNameIsNobodys(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		m := newMirror(t, newNetwork(s))
		synctest.Wait()
		if n, _, err := m.Node(t.Context(), "", "\x00"); n != nil || err == nil {
			t.Errorf("Node with an invalid name = %+v, %v; want only an error", n, err)
		}
		if err := m.WaitIndex(t.Context(), 5); err != nil {
			t.Error(err)
		}
	})
}
