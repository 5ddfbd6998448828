package view_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// farSite is a server with a current full copy of a remote datacenter, and its client agent.
type farSite struct {
	origin         *server
	far            *network
	server, client *view.Mirror
}

// newFarSite returns a site whose Asks take a second from now on. The remote datacenter has the service web.
func newFarSite(t *testing.T) *farSite {
	s := &farSite{origin: newServer()}
	changes := []changefeed.Change{set("a", "w", "web", ""), set("b", "w", "web", ""), set("a", "d", "db", "")}
	for _, c := range changes {
		c.Instance.Service.ModifyIndex = 5 // without it, a service has no fingerprint
	}
	s.origin.apply(5, changes...)
	s.far = newNetwork(s.origin)
	s.server = newMirror(t, s.far, remote, keeping(view.NewFullBudget(100<<10, true, nil)))
	s.client = behind(t, s.server)
	want(t, "the copy", copyOf(s.server), "current 2")
	s.far.count(func() { s.far.lag = time.Second })
	return s
}

// behind returns a mirror that subscribes at the relay of m.
func behind(t *testing.T, m *view.Mirror, change ...option) *view.Mirror {
	source := &relays{list: []*view.Relay{view.NewRelay(m, view.DefaultFeedConfig())}}
	return newMirror(t, source, append([]option{remote}, change...)...)
}

func TestFirstLookupFromCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newFarSite(t)
		var sent atomic.Int64
		s.far.count(func() {
			s.far.edit = func(e *view.Event) bool {
				sent.Add(int64(len(e.Changes)))
				return true
			}
		})
		want(t, "at the client agent", say(s.client, t, "web"), "web: a/w b/w")
		want(t, "at the server", say(s.server, t, "db"), "db: a/d")
		time.Sleep(time.Minute)
		want(t, "later", say(s.client, t, "web")+", "+say(s.server, t, "db"), "web: a/w b/w, db: a/d")
		want(t, "instances that were sent again", fmt.Sprint(sent.Load()), "0")
		s.origin.apply(6, gone("a", "w"))
		time.Sleep(time.Millisecond)
		want(t, "after a change", say(s.client, t, "web"), "web: b/w")
	})
}

// TestAbsentAfterLostPackets looks a missing name up while the name index is stale. The index is current before a server answers.
func TestAbsentAfterLostPackets(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newFarSite(t)
		time.Sleep(5 * time.Second)
		var loses atomic.Bool
		loses.Store(true)
		s.far.count(func() {
			s.far.edit = func(e *view.Event) bool {
				if loses.Load() {
					e.LeaderAge = time.Minute // it confirms nothing, but keeps the session open as the slack of a far path does
				}
				return true
			}
		})
		for !s.server.Status().Stale {
			time.Sleep(time.Millisecond)
		}
		loses.Store(false)
		if none, st, err := s.server.Service(t.Context(), "", "none"); none != nil || st.Stale || err != nil {
			t.Errorf("Service returned %v, %+v and %v, want a current denial", none, st, err)
		}
	})
}

// TestFirstLookupBeforeLostPackets loses the packets after a reply that has given the client agent a new position.
func TestFirstLookupBeforeLostPackets(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newFarSite(t)
		time.Sleep(5*time.Second + 50*time.Millisecond)
		want(t, "at the server", say(s.server, t, "web"), "web: a/w b/w")
		time.Sleep(999 * time.Millisecond)
		s.origin.apply(6)
		time.Sleep(2 * time.Millisecond) // the subscription to web is answered
		s.far.count(func() { s.far.edit = func(*view.Event) bool { return false } })
		want(t, "at the client agent", say(s.client, t, "web"), "web: a/w b/w")
		want(t, "another name", say(s.client, t, "db"), "db: a/d")
	})
}

// TestSubscribedNameBeforeLostPackets loses the packets after a change. The server has subscribed to the next name of the client agent, so
// the full copy does not confirm that name.
func TestSubscribedNameBeforeLostPackets(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newFarSite(t)
		time.Sleep(5 * time.Second)
		want(t, "at the server", say(s.server, t, "db"), "db: a/d")
		time.Sleep(3*time.Second + 50*time.Millisecond)
		s.origin.apply(6, gone("a", "w"))
		time.Sleep(2 * time.Millisecond)
		s.far.count(func() { s.far.edit = func(*view.Event) bool { return false } })
		want(t, "at the client agent", say(s.client, t, "web"), "web: b/w")
		want(t, "the subscribed name", say(s.client, t, "db"), "db: a/d")
	})
}

// TestFirstLookupWhileCopyLoads loses the packets after a change, at a server whose full copy is not complete.
func TestFirstLookupWhileCopyLoads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		origin := newServer()
		origin.apply(5, set("a", "w", "web", ""), set("a", "d", "db", ""))
		far := newNetwork(origin)
		far.edit = func(e *view.Event) bool { return e.Full == nil } // so the server never asks for the next chunk
		server := newMirror(t, far, remote, keeping(view.NewFullBudget(100<<10, true, nil)))
		client := behind(t, server)
		want(t, "at the server", say(server, t, "db")+", "+say(client, t, "web"), "db: a/d, web: a/w")
		time.Sleep(5*time.Second + 50*time.Millisecond)
		origin.apply(6, set("b", "w", "web", ""))
		time.Sleep(2 * time.Millisecond)
		far.count(func() { far.edit = func(*view.Event) bool { return false } })
		want(t, "at the client agent", say(client, t, "web")+", "+say(client, t, "db"), "web: a/w b/w, db: a/d")
	})
}

// TestDrainAfterFirstLookup drains a service and cuts the link before the server's subscription has answered (R7).
func TestDrainAfterFirstLookup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newFarSite(t)
		want(t, "at first", say(s.client, t, "web"), "web: a/w b/w")
		rules := &catalog.Resolver{Service: "web", Drains: []*catalog.Drain{{ID: "drain"}}}
		s.origin.apply(6, changefeed.Change{Op: changefeed.ResolverSet, Resolver: rules})
		time.Sleep(500 * time.Millisecond)
		drain := &arrival.Change{Position: arrival.Position{Cluster: "c1", Epoch: 1, Index: 6}, Services: []string{"web"}}
		for _, m := range []*view.Mirror{s.server, s.client} {
			if !m.Refresh(t.Context(), drain) {
				t.Fatal("Refresh() = false, want true")
			}
		}
		if n := s.far.asked(svc("web")); n != 1 || s.origin.feed.Stats().Subjects != 2 {
			t.Fatalf("%d Asks and %+v, want one Ask that has not arrived", n, s.origin.feed.Stats())
		}
		s.far.isolate(true)
		time.Sleep(10 * time.Second)
		for name, m := range map[string]*view.Mirror{"server": s.server, "client agent": s.client} {
			if web, st, err := m.Service(t.Context(), "", "web"); err != nil || !st.Stale || web.Rules == nil {
				t.Errorf("the %s has %+v, %+v, %v; want a stale answer with the drain", name, web, st, err)
			}
		}
	})
}

// TestFirstLookupOutlivesCopy drops the copy before the server's subscription has answered. No heartbeat may confirm the name then (R3).
func TestFirstLookupOutlivesCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newFarSite(t)
		want(t, "at first", say(s.client, t, "web"), "web: a/w b/w")
		s.origin.apply(6, services(100)...)
		time.Sleep(time.Millisecond)
		want(t, "the copy", string(s.server.Stats().Full.State), "memory")
		s.origin.apply(7, gone("a", "w"))
		time.Sleep(900 * time.Millisecond)
		for name, m := range map[string]*view.Mirror{"server": s.server, "client agent": s.client} {
			if web, st, _ := m.Service(t.Context(), "", "web"); len(web.Instances) != 1 && st.Index >= 7 {
				t.Errorf("the %s has %d instances at index %d, want 1", name, len(web.Instances), st.Index)
			}
		}
		time.Sleep(5 * time.Second)
		want(t, "after the answer", say(s.client, t, "web"), "web: b/w")
	})
}

// TestAnswerOlderThanCopy has a relay whose first answer lags behind its full copy.
func TestAnswerOlderThanCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newFarSite(t)
		s.far.count(func() {
			s.far.edit = func(e *view.Event) bool {
				if e.Subject == svc("web") && s.far.asked(svc("web")) == 1 {
					e.Position.Index--
				}
				return true
			}
		})
		want(t, "at first", say(s.client, t, "web"), "web: a/w b/w")
		time.Sleep(5 * time.Second)
		want(t, "sessions and Asks", fmt.Sprint(s.far.sessionsEver(), s.far.asked(svc("web"))), "1 2")
	})
}

// TestFirstLookupAfterRestore checks a name that the copy has kept, because the restore has not changed it.
func TestFirstLookupAfterRestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newFarSite(t)
		branch := behind(t, s.server, keeping(view.NewFullBudget(100<<10, true, nil)))
		time.Sleep(time.Minute)
		db := set("a", "d", "db", "")
		db.Instance.Service.ModifyIndex = 5
		s.origin.restore(1000, db)
		time.Sleep(time.Minute)
		want(t, "the copy", copyOf(branch), "current 1")
		want(t, "behind the relay", say(branch, t, "db"), "db: a/d")
	})
}

// TestRenewalAtDoubtingRelay renews a client agent's secret while its relay waits for a name that has changed. The new subscription must not
// end the relay's doubt, because the client agent still holds the old instances (R3).
func TestRenewalAtDoubtingRelay(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newFarSite(t)
		want(t, "at first", say(s.client, t, "web"), "web: a/w b/w")
		time.Sleep(5 * time.Second)
		s.far.count(func() { s.far.lag = 8 * time.Second })
		s.server.SetToken(view.Token{Secret: "renewed", Renewed: true})
		s.origin.apply(6, gone("a", "w"))
		time.Sleep(3 * time.Second)
		s.client.SetToken(view.Token{Secret: "renewed", Renewed: true})
		time.Sleep(2 * time.Second)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if web, st, _ := s.client.Service(ended, "", "web"); web == nil || !st.Stale {
			t.Errorf("the client agent has web as %+v with %+v, want its last known answer as stale", web, st)
		}
		s.far.count(func() { s.far.lag = 0 })
		time.Sleep(time.Minute)
		want(t, "after the Asks", say(s.client, t, "web"), "web: b/w")
	})
}

// TestChangeDuringRenewal changes the catalog while the Asks with a new secret are on their way. The server's events still belong to the
// former Asks, so its heartbeats must not confirm what those events would have changed (R1, R3).
func TestChangeDuringRenewal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newFarSite(t)
		want(t, "at first", say(s.client, t, "web"), "web: a/w b/w")
		time.Sleep(5 * time.Second)
		s.far.count(func() { s.far.lag = 4 * time.Second })
		s.server.SetToken(view.Token{Secret: "renewed", Renewed: true})
		s.origin.apply(6, gone("a", "w"), set("a", "n", "new", ""))
		time.Sleep(3 * time.Second)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for name, m := range map[string]*view.Mirror{"server": s.server, "client agent": s.client} {
			if web, st, _ := m.Service(ended, "", "web"); web == nil || !st.Stale {
				t.Errorf("the %s has web as %+v with %+v, want its last known answer as stale", name, web, st)
			}
			if added, st, err := m.Service(ended, "", "new"); added == nil && err == nil && !st.Stale {
				t.Errorf("the %s denies the new service with %+v", name, st)
			}
		}
		s.far.count(func() { s.far.lag = 0 })
		time.Sleep(time.Minute)
		want(t, "after the Asks", say(s.client, t, "web")+", "+say(s.client, t, "new"), "web: b/w, new: a/n")
	})
}
