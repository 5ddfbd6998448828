package view_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// instancesOf returns the changes that register n instances of a service.
func instancesOf(service string, n int, addr string) (all []changefeed.Change) {
	for i := range n {
		all = append(all, set(fmt.Sprintf("n%04d", i), service, service, addr))
	}
	return all
}

// staysCurrent fails if web turns stale at one of the mirrors within the period.
func staysCurrent(t *testing.T, period time.Duration, want string, mirrors ...*view.Mirror) {
	t.Helper()
	for began := time.Now(); time.Since(began) < period; time.Sleep(100 * time.Millisecond) {
		for i, m := range mirrors {
			if got := say(m, t, "web"); got != want {
				t.Fatalf("after %v, mirror %d says %q, want %q", time.Since(began), i, got, want)
			}
		}
	}
}

func sizeOf(t *testing.T, m *view.Mirror, name string) string {
	s, st, err := m.Service(t.Context(), "", name)
	switch {
	case err != nil:
		return "unknown"
	case s == nil:
		return "absent"
	case st.Stale:
		return fmt.Sprint(len(s.Instances), " stale")
	}
	return fmt.Sprint(len(s.Instances))
}

// upstreams runs test with a network to a feed, and with one to a relay of that feed. The datacenter has web and a large service.
func upstreams(t *testing.T, test func(t *testing.T, s *server, source view.Source)) {
	for _, name := range []string{"feed", "relay"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newServer(func(c *view.FeedConfig) { c.RingBatches = 8 })
				s.apply(5, append(instancesOf("large", 1000, ""), set("a", "w", "web", ""))...)
				var source view.Source = newNetwork(s)
				if name == "relay" {
					hub := newMirror(t, source, remote, asServer())
					source = &relays{list: []*view.Relay{view.NewRelay(hub, view.DefaultFeedConfig())}}
					time.Sleep(time.Second)
				}
				test(t, s, narrowSource{source})
			})
		})
	}
}

// narrowSource opens sessions in which each change takes 10 ms, and each name of the index 0.2 ms.
type narrowSource struct{ view.Source }

type narrowSession struct{ view.Session }

func (s narrowSource) Session(ctx context.Context, dc string) (view.Session, error) {
	session, err := s.Source.Session(ctx, dc)
	if err != nil {
		return nil, err
	}
	return narrowSession{session}, nil
}

func (s narrowSession) Recv() (view.Event, error) {
	e, err := s.Session.Recv()
	time.Sleep(time.Duration(len(e.Changes))*10*time.Millisecond + time.Duration(len(e.Added))*200*time.Microsecond)
	return e, err
}

func TestTransferOfFullCopy(t *testing.T) {
	upstreams(t, func(t *testing.T, s *server, source view.Source) {
		m := newMirror(t, source, remote, asServer())
		staysCurrent(t, 4*time.Second, "web: a/w", m)
		s.apply(6, set("b", "w", "web", ""), gone("n0000", "large"))
		time.Sleep(time.Second)
		staysCurrent(t, 4*time.Second, "web: a/w b/w", m)
		want(t, "the copy meanwhile", string(m.Stats().Full.State), "loading")
		staysCurrent(t, 3*time.Second, "web: a/w b/w", m)
		want(t, "the copy", copyOf(m)+", "+sizeOf(t, m, "large"), "current 2, 999")
	})
}

// TestTransferOfService looks up a large service once. Its first answer must have the changes that heartbeats have confirmed meanwhile.
func TestTransferOfService(t *testing.T) {
	var all []changefeed.Change
	for _, c := range instancesOf("large", 1000, "") {
		all = append(all, gone(c.Instance.Node.Name, "large"))
	}
	for size, changes := range map[string][]changefeed.Change{"998": {all[0], all[999]}, "absent": all} {
		t.Run(size, func(t *testing.T) {
			upstreams(t, func(t *testing.T, s *server, source view.Source) {
				m := newMirror(t, source, remote)
				want(t, "web", say(m, t, "web"), "web: a/w")
				want(t, "at first", sizeOf(t, m, "large"), "unknown")
				staysCurrent(t, 5*time.Second, "web: a/w", m)
				s.apply(6, changes...)
				staysCurrent(t, 4*time.Second, "web: a/w", m)
				time.Sleep(time.Duration(len(changes))*10*time.Millisecond + 2*time.Second)
				want(t, "in the end", sizeOf(t, m, "large"), size)
			})
		})
	}
}

// TestTransferOfUpdate changes all instances of a service in use, while connected or during a cut. Only that name may turn stale, also
// at a client agent, and it must (R3).
func TestTransferOfUpdate(t *testing.T) {
	for _, when := range []string{"connected", "cut off"} {
		t.Run(when, func(t *testing.T) {
			upstreams(t, func(t *testing.T, s *server, source view.Source) {
				opened := &lastSession{Source: source}
				m := newMirror(t, opened, remote)
				client := behind(t, m, func(c *view.MirrorConfig, _ *view.MirrorDeps) { c.Relayed = true })
				want(t, "web", say(client, t, "web"), "web: a/w")
				sizeOf(t, client, "large")
				time.Sleep(12 * time.Second)
				want(t, "at first", sizeOf(t, client, "large"), "1000")
				if when == "cut off" {
					_ = (*opened.last.Load()).Close()
				}
				s.apply(6, instancesOf("large", 1001, "192.0.2.1")...)
				staysCurrent(t, 3*time.Second, "web: a/w", m, client)
				for _, m := range []*view.Mirror{m, client} {
					if large, st, _ := m.Service(t.Context(), "", "large"); len(large.Instances) != 1000 || !st.Stale || st.Index != 5 {
						t.Errorf("got %d instances and %+v, want 1000, stale at index 5", len(large.Instances), st)
					}
				}
				s.apply(7, set("new", "large", "large", ""))
				staysCurrent(t, 8*time.Second, "web: a/w", m, client)
				want(t, "in the end", sizeOf(t, m, "large")+" "+sizeOf(t, client, "large"), "1002 1002")
			})
		})
	}
}

// lastSession remembers its last session.
type lastSession struct {
	view.Source
	last atomic.Pointer[view.Session]
}

func (s *lastSession) Session(ctx context.Context, dc string) (view.Session, error) {
	session, err := s.Source.Session(ctx, dc)
	s.last.Store(&session)
	return session, err
}

// TestTransferOfNameIndex changes a large name index while it is sent, by few batches and by more than a server remembers.
func TestTransferOfNameIndex(t *testing.T) {
	for _, added := range []int{1, 20} {
		t.Run(fmt.Sprint(added), func(t *testing.T) {
			upstreams(t, func(t *testing.T, s *server, source view.Source) {
				var names []changefeed.Change
				for i := range 6000 {
					names = append(names, set("a", fmt.Sprint("s", i), fmt.Sprint("s", i), ""))
				}
				s.apply(6, names...)
				time.Sleep(time.Second)
				m := newMirror(t, source, remote, func(c *view.MirrorConfig, _ *view.MirrorDeps) { c.Confirm = 0 })
				want(t, "at first", sizeOf(t, m, "web"), "1")
				want(t, "the index meanwhile", fmt.Sprint(m.Stats().Index), "0")
				s.apply(7, gone("a", "s0"))
				for i := range added {
					s.apply(uint64(8+i), setNode(fmt.Sprint("new", i), "10.0.0.2"))
				}
				staysCurrent(t, 4*time.Second, "web: a/w", m)
				events := m.Stats().Events
				want(t, "the deleted name, and its events", fmt.Sprint(sizeOf(t, m, "s0"), m.Stats().Events-events), "absent0")
				if n, _, err := m.Node(t.Context(), "", "new0"); n == nil {
					t.Errorf("Node(new0) = nil, %v; want the node", err)
				}
			})
		})
	}
}

// TestWaitIndexAwaitsTransfer checks that a mirror has not caught up before its earlier lookups are answered (G9).
func TestWaitIndexAwaitsTransfer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, instancesOf("large", 1000, "")...)
		m := newMirror(t, narrowSource{newNetwork(s)}, remote)
		want(t, "at first", sizeOf(t, m, "large"), "unknown")
		s.apply(6, gone("n0000", "large"))
		if err := m.WaitIndex(t.Context(), 6); err != nil {
			t.Fatal(err)
		}
		want(t, "after the wait", sizeOf(t, m, "large"), "999")
	})
}

// TestEndedTransferLeavesNoParts ends a subscription in the middle of an update, as a relay may. The next answer stands alone.
func TestEndedTransferLeavesNoParts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		origin := newServer()
		origin.apply(5, set("a", "w", "web", ""))
		far := newNetwork(origin)
		m := newMirror(t, far, remote)
		want(t, "at first", say(m, t, "web"), "web: a/w")
		var added, removed []changefeed.Change
		for i := range 200 {
			added, removed = append(added, set("b", fmt.Sprint(i), "web", "")), append(removed, gone("b", fmt.Sprint(i)))
		}
		parts := 0
		far.count(func() {
			far.edit = func(e *view.Event) bool {
				if e.Subject == svc("web") {
					if parts++; parts == 2 {
						*e = view.Event{Subject: e.Subject, Seq: e.Seq, End: view.EndLimit}
					}
				}
				return true
			}
		})
		origin.apply(6, added...)
		time.Sleep(time.Second)
		origin.apply(7, removed...)
		time.Sleep(time.Second)
		want(t, "after the next subscription", say(m, t, "web"), "web: a/w")
	})
}

// TestStoppedCopySuspendsNoName delivers an event of a full copy that was stopped, as when it outgrows its memory in the middle of a
// change. The event has the subject of a name whose own subscription is up to date.
func TestStoppedCopySuspendsNoName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		origin := newServer()
		origin.apply(5, set("a", "w", "web", ""))
		far := newNetwork(origin)
		m := newMirror(t, far, remote)
		want(t, "at first", say(m, t, "web"), "web: a/w")
		var once sync.Once
		far.count(func() {
			far.edit = func(e *view.Event) bool {
				once.Do(func() { *e = view.Event{Subject: svc("web"), Seq: 999, Position: e.Position} })
				return true
			}
		})
		staysCurrent(t, 5*time.Second, "web: a/w", m)
	})
}
