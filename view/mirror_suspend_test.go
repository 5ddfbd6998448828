package view_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/boottime"
	"consul.internal/steer"
	"consul.internal/test/harness"
	"consul.internal/view"
)

func on(machine *harness.Suspender) func(*view.MirrorConfig, *view.MirrorDeps) {
	return func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Clock = machine.Clock }
}

// holdUp stops a machine for d while the next heartbeat waits in its socket. The servers are cut off meanwhile. To a mirror, a
// freeze is the same as a suspend, except that its timers are due afterwards too.
func holdUp(net *network, machine *harness.Suspender, d time.Duration) {
	var held atomic.Bool
	read := make(chan struct{})
	net.count(func() {
		net.edit = func(*view.Event) bool {
			if held.Swap(true) {
				return false
			}
			machine.Suspend(d)
			close(read)
			return true
		}
	})
	<-read
	synctest.Wait()
	net.isolate(true)
	net.count(func() { net.edit = nil })
}

func TestWaitingHeartbeatConfirmsNothing(t *testing.T) {
	for _, d := range []time.Duration{1500 * time.Millisecond, 17 * time.Second} {
		t.Run(fmt.Sprint(d), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s, machine := newServer(), new(harness.Suspender)
				s.apply(5, set("a", "w", "web", ""))
				net := newNetwork(s)
				m := newMirror(t, net, on(machine))
				want(t, "at first", say(m, t, "web"), "web: a/w")
				time.Sleep(time.Second)
				holdUp(net, machine, d)
				if _, st, _ := m.Service(t.Context(), "", "web"); st.Age < d || st.Stale != (d > steer.StaleAfter) {
					t.Errorf("after the hold-up: %+v", st)
				}
				if d > steer.StaleAfter && (!m.Validity("").Stale || m.Lacks("", view.KindService, []byte("none"))) {
					t.Error("the fast path takes the mirror for current")
				}
				s.apply(6, set("b", "w", "web", ""))
				net.isolate(false)
				time.Sleep(1100 * time.Millisecond)
				want(t, "with a server", say(m, t, "web"), "web: a/w b/w")
			})
		})
	}
}

func TestHeldUpRelayPassesItsAgeOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, machine := newServer(), new(harness.Suspender)
		s.apply(5, set("a", "w", "web", ""))
		far := newNetwork(s)
		relay := view.NewRelay(newMirror(t, far, remote, on(machine)), view.DefaultFeedConfig())
		source := &relays{list: []*view.Relay{relay}}
		want(t, "at first", ask(t, newMirror(t, source, remote), "web"), "web: a/w")
		time.Sleep(time.Second)
		holdUp(far, machine, time.Minute)
		if _, st, err := newMirror(t, source, remote).Service(t.Context(), "", "web"); err != nil || !st.Stale || st.Age < time.Minute {
			t.Errorf("a subscriber of the relay got %+v, %v", st, err)
		}
	})
}

// records is a view.Storage for one name.
type records struct{ last atomic.Pointer[view.Record] }

func (r *records) Put(rec view.Record)             { r.last.Store(&rec) }
func (r *records) Drop(string, view.Subject, bool) {}

func (r *records) Load(string) []view.Record {
	if last := r.last.Load(); last != nil {
		return []view.Record{*last}
	}
	return nil
}

func TestAgeOfSavedNames(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, machine, disk := newServer(), new(harness.Suspender), new(records)
		s.apply(5, set("a", "w", "web", ""))
		net := newNetwork(s)
		saving := func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Saved = disk }
		machine.Suspend(time.Hour)
		want(t, "at first", say(newMirror(t, net, saving, on(machine)), t, "web"), "web: a/w")
		net.isolate(true)
		time.Sleep(time.Minute)
		loaded := func() view.State {
			svc, st, err := newMirror(t, net, saving).Service(t.Context(), "", "web")
			if svc == nil || err != nil || !st.Stale {
				t.Fatalf("the saved name is %+v, %+v, %v", svc, st, err)
			}
			return st
		}
		if st := loaded(); st.Age != time.Minute {
			t.Errorf("a name that was saved after a suspend is %s old, want a minute", st.Age)
		}
		disk.last.Load().Learned = time.Now().Add(time.Hour)
		if st := loaded(); st.Age < boottime.UnknownAge {
			t.Errorf("a name from the future is %s old", st.Age)
		}
	})
}
