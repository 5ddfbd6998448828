package view_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/view"
)

// relays is a view.Source with the relays of some servers.
type relays struct {
	mu   sync.Mutex
	list []*view.Relay
	next int
}

func (r *relays) Session(ctx context.Context, _ string) (view.Session, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next++
	return r.list[r.next%len(r.list)].Session(ctx, nil)
}

func remote(c *view.MirrorConfig, _ *view.MirrorDeps) { *c = view.RemoteMirrorConfig("dc1") }

// newRelays returns servers that relay the names of a remote datacenter.
func newRelays(t *testing.T, n int, far *network) *relays {
	r := &relays{}
	for range n {
		r.list = append(r.list, view.NewRelay(newMirror(t, far, remote), view.DefaultFeedConfig()))
	}
	return r
}

// ask returns the answer of a mirror for a service of a remote datacenter, as text.
func ask(t *testing.T, m *view.Mirror, name string) string {
	t.Helper()
	s, st, err := m.Service(t.Context(), "", name)
	out := "absent"
	switch {
	case errors.Is(err, view.ErrNotReady):
		return "not ready"
	case err != nil:
		return err.Error()
	case s != nil:
		out = s.Name + ":"
		for _, i := range s.Instances {
			out += " " + i.Node.Name + "/" + i.Service.ID
		}
	}
	if st.Stale {
		out += " stale"
	}
	return out
}

// TestRelay checks that agents get the names of a remote datacenter through their
// servers, and that these have one subscription to each name for all agents.
func TestRelay(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "Web", "192.0.2.1"), setNode("a", "10.0.0.1"))
		far := newNetwork(s)
		rs := newRelays(t, 1, far)
		time.Sleep(time.Second)
		var agents []*view.Mirror
		for range 20 {
			m := newMirror(t, rs, remote)
			agents = append(agents, m)
		}
		synctest.Wait()
		for _, m := range agents {
			want(t, "a name", ask(t, m, "web"), "Web: a/w")
			n, _, err := m.Node(t.Context(), "", "a")
			if err != nil || n == nil || n.Node.Address != "10.0.0.1" {
				t.Errorf("a node: %+v, %v", n, err)
			}
			want(t, "no name", ask(t, m, "none"), "absent")
		}
		if n := far.asked(svc("web")); n != 1 {
			t.Errorf("20 agents made %d subscriptions", n)
		}
		s.apply(6, set("b", "w", "web", "192.0.2.2"), set("a", "n", "new", "192.0.2.1"))
		synctest.Wait()
		for _, m := range agents[:3] {
			want(t, "a change", ask(t, m, "web"), "Web: a/w b/w")
			want(t, "a new name", ask(t, m, "new"), "new: a/n")
		}
		s.apply(7, gone("a", "w"), gone("b", "w"))
		synctest.Wait()
		want(t, "it is gone", ask(t, agents[0], "web"), "absent")
		s.restore(3, set("a", "w", "Web", "192.0.2.1"))
		time.Sleep(time.Second)
		want(t, "after a restore", ask(t, agents[0], "web"), "Web: a/w")
		want(t, "after a restore", ask(t, agents[0], "new"), "absent")
	})
}

// TestRelayCutOff checks that the names of a disconnected datacenter are answered as
// stale, and are up to date two seconds after it is back.
func TestRelayCutOff(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""), set("a", "d", "db", ""))
		far := newNetwork(s)
		rs := newRelays(t, 3, far)
		m := newMirror(t, rs, remote)
		time.Sleep(time.Second)
		want(t, "known", ask(t, m, "web"), "web: a/w")
		far.isolate(true)
		s.apply(6, set("b", "w", "web", ""))
		time.Sleep(1500 * time.Millisecond)
		want(t, "just cut", ask(t, m, "web"), "web: a/w")
		for range 60 {
			time.Sleep(time.Second)
			want(t, "cut", ask(t, m, "web"), "web: a/w stale")
			began := time.Now()
			want(t, "unknown", ask(t, m, "db"), "not ready")
			if took := time.Since(began); took > 500*time.Millisecond {
				t.Errorf("unknown took %v", took)
			}
		}
		before := far.sessionsEver()
		far.isolate(false)
		time.Sleep(2 * time.Second)
		want(t, "back", ask(t, m, "web"), "web: a/w b/w")
		want(t, "back", ask(t, m, "db"), "db: a/d")
		if n := far.sessionsEver() - before; n > 3 {
			t.Errorf("%d sessions of three servers", n)
		}
	})
}

// TestRelayLastKnown checks that a last known answer does not borrow the freshness of an earlier heartbeat.
func TestRelayLastKnown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		far := newNetwork(s)
		upstream := newMirror(t, far, remote)
		want(t, "at first", ask(t, upstream, "web"), "web: a/w")
		time.Sleep(20 * time.Minute) // the subscription ends, and the answer stays
		s.apply(6, set("b", "w", "web", ""))
		m := newMirror(t, &relays{list: []*view.Relay{view.NewRelay(upstream, view.DefaultFeedConfig())}}, remote)
		time.Sleep(time.Second)
		far.isolate(true)
		synctest.Wait()
		if got := ask(t, m, "web"); got != "web: a/w stale" && got != "not ready" {
			t.Errorf("just cut: %s", got)
		}
		far.isolate(false)
		time.Sleep(3 * time.Second)
		want(t, "back", ask(t, m, "web"), "web: a/w b/w")
	})
}

// TestRelayPassesOnEnd checks that a relay does not go on confirming a name whose subscription the server before it has ended.
func TestRelayPassesOnEnd(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		hub := newMirror(t, newNetwork(s), remote)
		agent := behind(t, behind(t, hub))
		time.Sleep(time.Second)
		want(t, "at first", ask(t, agent, "web"), "web: a/w")
		hub.SetSecret("new") // this ends all subscriptions at the hub
		s.apply(6, set("b", "w", "web", ""))
		time.Sleep(5 * time.Second)
		want(t, "after the hub's new token", ask(t, agent, "web"), "web: a/w b/w")
	})
}

// TestRelayMissedChange moves an agent to a relay that has missed a change and its reversal.
func TestRelayMissedChange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		links := []*network{newNetwork(s), newNetwork(s)}
		first, second := newMirror(t, links[0], remote), newMirror(t, links[1], remote)
		want(t, "at the second relay", ask(t, second, "web"), "web: a/w")
		links[1].isolate(true)
		s.apply(6, set("b", "w", "web", ""))
		rs := &relays{list: []*view.Relay{view.NewRelay(first, view.DefaultFeedConfig())}}
		m := newMirror(t, rs, remote)
		want(t, "through the first", ask(t, m, "web"), "web: a/w b/w")
		links[0].isolate(true)
		s.apply(7, gone("b", "w"))
		links[1].isolate(false)
		time.Sleep(3 * time.Second)
		rs.mu.Lock()
		rs.list[0] = view.NewRelay(second, view.DefaultFeedConfig())
		rs.mu.Unlock()
		if err := first.Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		want(t, "through the second", ask(t, m, "web"), "web: a/w")
	})
}

// TestRelayDirect checks that a relay which gets its names from another relay does not
// serve servers, because these could relay to it.
func TestRelayDirect(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		far := newNetwork(s)
		far.isolate(true)
		near := newRelays(t, 1, far)
		if _, err := near.list[0].Session(t.Context(), new(view.Detour)); !errors.Is(err, fault.Unavailable) {
			t.Errorf("not connected yet: %v", err)
		}
		far.isolate(false)
		time.Sleep(3 * time.Second)
		ses, err := near.list[0].Session(t.Context(), new(view.Detour))
		if err != nil {
			t.Fatal(err)
		}
		if err := ses.Send(view.Ask{Subject: svc("web"), Seq: 1}); err != nil {
			t.Fatal(err)
		}
		want(t, "direct", show(collect(t, ses)), "service web @1.5 reset +a/w")
		far.isolate(true)
		for err = nil; err == nil; {
			_, err = ses.Recv()
		}
		if !errors.Is(err, fault.Unavailable) || errors.Is(err, io.EOF) {
			t.Errorf("cut off: %v", err)
		}
		if err := ses.Close(); err != nil {
			t.Error(err)
		}
	})
}

// TestRelayConfirmsChangesAtOnce checks that a hub passes on the heartbeat after a change without waiting for its own
// interval, and passes on no other.
func TestRelayConfirmsChangesAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		cfg := view.DefaultFeedConfig()
		interval := cfg.Heartbeat
		cfg.Heartbeat = time.Hour
		hub := view.NewRelay(newMirror(t, newNetwork(s), remote), cfg)
		time.Sleep(3 * interval)
		spoke, err := hub.Subscribe(t.Context(), new(view.Detour), func() {})
		if err != nil {
			t.Fatal(err)
		}
		defer spoke.Close()
		beats := func(due bool) (indexes []uint64) {
			synctest.Wait()
			for e, ok, _, _ := spoke.Next(due); ok; e, ok, _, _ = spoke.Next(false) {
				if e.Heartbeat {
					indexes = append(indexes, e.Position.Index)
				}
			}
			return indexes
		}
		if err := spoke.Send(view.Ask{Subject: svc("web"), Seq: 1}); err != nil {
			t.Fatal(err)
		}
		beats(true)
		s.apply(6, set("b", "w", "web", ""))
		beats(false)
		time.Sleep(interval)
		want(t, "after a change", fmt.Sprint(beats(false)), "[6]")
		time.Sleep(3 * interval)
		want(t, "without a change", fmt.Sprint(beats(false)), "[]")
	})
}

// TestRelayModel checks agents while sessions and servers fail: answers that are not
// stale are a few seconds old at most, and in the end all are up to date.
func TestRelayModel(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) { relayModel(t, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func relayModel(t *testing.T, r *rand.Rand) {
	s := newServer()
	s.apply(1, set("n0", "w", "web", ""))
	far := newNetwork(s)
	rs := newRelays(t, 2, far)
	agents := []*view.Mirror{newMirror(t, rs, remote), newMirror(t, rs, remote)}
	index := uint64(1)
	truth := map[string]bool{"n0": true}
	now := func() string {
		if len(truth) == 0 {
			return "absent"
		}
		out := "web:"
		for i := range 5 {
			if n := fmt.Sprintf("n%d", i); truth[n] {
				out += " " + n + "/w"
			}
		}
		return out
	}
	history := []string{now()}
	cut := false
	for range 200 {
		switch r.IntN(8) {
		case 0:
			cut = !cut
			far.isolate(cut)
		case 1:
			far.drop()
		default:
			index++
			n := fmt.Sprintf("n%d", r.IntN(5))
			if truth[n] {
				delete(truth, n)
				s.apply(index, gone(n, "w"))
			} else {
				truth[n] = true
				s.apply(index, set(n, "w", "web", ""))
			}
			history = append(history, now())
		}
		time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
		for _, m := range agents {
			got := ask(t, m, "web")
			// An answer that is not stale was right within the last three seconds. The
			// steps of that time are among the last twenty.
			if got != "not ready" && got[max(0, len(got)-5):] != "stale" && !slices.Contains(history[max(0, len(history)-20):], got) {
				t.Fatalf("got %q, lately it was %q", got, history[max(0, len(history)-20):])
			}
		}
	}
	far.isolate(false)
	time.Sleep(4 * time.Second)
	for _, m := range agents {
		want(t, "in the end", ask(t, m, "web"), now())
	}
}

// TestRelayConfirms checks that a relay which has changed its server sends a heartbeat with its
// position as soon as the new server has confirmed all names, and not at the next interval.
func TestRelayConfirms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		far := newNetwork(s)
		r := view.NewRelay(newMirror(t, far, remote), view.DefaultFeedConfig())
		sub, err := r.Subscribe(t.Context(), nil, func() {})
		if err != nil {
			t.Fatal(err)
		}
		if err := sub.Send(view.Ask{Subject: svc("web"), Seq: 1}); err != nil {
			t.Fatal(err)
		}
		positions := func(d time.Duration) (n int) { // heartbeats with a position within d
			for range d / time.Millisecond {
				time.Sleep(time.Millisecond)
				for {
					e, ok, _, err := sub.Next(false) // the interval never ends
					if err != nil {
						t.Fatal(err)
					}
					if !ok {
						break
					}
					if e.Heartbeat && e.Position != (view.Position{}) {
						n++
					}
				}
			}
			return n
		}
		positions(time.Second)
		far.count(func() { far.lag = 250 * time.Millisecond }) // the first heartbeat comes before the names
		far.drop()
		if positions(time.Second) == 0 {
			t.Error("no heartbeat with a position after the change of the server")
		}
		if err := sub.Close(); err != nil {
			t.Error(err)
		}
	})
}

// slowAsks is a view.Source whose sessions call a function while an Ask is on its way.
type slowAsks struct {
	view.Source
	meanwhile func(view.Ask)
}

type slowSession struct {
	view.Session
	meanwhile func(view.Ask)
}

func (s slowAsks) Session(ctx context.Context, datacenter string) (view.Session, error) {
	session, err := s.Source.Session(ctx, datacenter)
	return slowSession{session, s.meanwhile}, err
}

func (s slowSession) Send(a view.Ask) error {
	s.meanwhile(a)
	return s.Session.Send(a)
}

// TestFirstAnswerOvertaken checks that a change of one name does not make a relay's first answer for another look outdated. That
// answer has the position of the relay's last heartbeat.
func TestFirstAnswerOvertaken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""), set("a", "d", "db", ""))
		rs := newRelays(t, 1, newNetwork(s))
		want(t, "another agent", ask(t, newMirror(t, rs, remote), "db"), "db: a/d")
		m := newMirror(t, slowAsks{rs, func(a view.Ask) {
			if a.Subject == svc("db") {
				s.apply(6, set("b", "w", "web", ""))
				time.Sleep(time.Millisecond)
			}
		}}, remote)
		want(t, "web", ask(t, m, "web"), "web: a/w")
		time.Sleep(1010 * time.Millisecond)
		want(t, "db", ask(t, m, "db"), "db: a/d")
		if st := m.Stats(); st.Sessions != 1 || st.Dropped != 0 {
			t.Errorf("Stats() = %+v, want 1 session and nothing dropped", st)
		}
	})
}

// TestHurryWithHeldBackAnswer asks a relay whose last known answer is older than what the subscriber has seen.
func TestHurryWithHeldBackAnswer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		far := newNetwork(s)
		upstream := newMirror(t, far, remote)
		want(t, "at first", ask(t, upstream, "web"), "web: a/w")
		ses, err := view.NewRelay(upstream, view.DefaultFeedConfig()).Session(t.Context(), nil)
		if err == nil {
			err = ses.Send(view.Ask{Subject: svc("web"), Seq: 1})
		}
		if err != nil {
			t.Fatal(err)
		}
		defer ses.Close()
		seen := collect(t, ses)[0].Position
		seen.Epoch++
		far.isolate(true)
		time.Sleep(10 * time.Second)
		if err := ses.Send(view.Ask{Subject: svc("web"), Seq: 2, From: seen, Hurry: true}); err != nil {
			t.Fatal(err)
		}
		if got := collect(t, ses); len(got) != 1 || !got[0].Unknown {
			t.Errorf("got %+v, want one event that says that the name is unknown", got)
		}
	})
}

// pinged is a view.Source that counts the requests for a heartbeat.
type pinged struct {
	view.Source
	pings *atomic.Int32
}

type pingedSession struct {
	view.Session
	pings *atomic.Int32
}

func (p pinged) Session(ctx context.Context, dc string) (view.Session, error) {
	s, err := p.Source.Session(ctx, dc)
	return pingedSession{s, p.pings}, err
}

func (s pingedSession) Ping() error {
	s.pings.Add(1)
	return nil
}

// TestRelayCatchesUp checks that a relay asks once for a heartbeat when its subscribers have seen a change of another name.
func TestRelayCatchesUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""), set("a", "d", "db", ""))
		source := pinged{newNetwork(s), new(atomic.Int32)}
		upstream := newMirror(t, source, remote)
		ask(t, upstream, "db")
		rs := &relays{list: []*view.Relay{view.NewRelay(upstream, view.DefaultFeedConfig())}}
		strict := func(c *view.MirrorConfig, _ *view.MirrorDeps) { c.LostAfter = 0 } // the floor rises, as after a change of server
		agents := []*view.Mirror{newMirror(t, rs, remote, strict), newMirror(t, rs, remote, strict)}
		for _, m := range agents {
			ask(t, m, "web")
		}
		time.Sleep(time.Second + time.Millisecond)
		s.apply(6, set("b", "w", "web", ""))
		synctest.Wait()
		want(t, "before anybody waits", fmt.Sprint(source.pings.Load()), "0")
		var wg sync.WaitGroup
		for _, m := range agents {
			wg.Go(func() { want(t, "the other name", ask(t, m, "db"), "db: a/d") })
		}
		wg.Wait()
		want(t, "afterwards", fmt.Sprint(source.pings.Load()), "1")
	})
}

// A server may apply a change without a new contact with its leader. Its next heartbeat must still advance the unchanged names.
func TestHeartbeatWithNewPositionOnly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""), set("a", "d", "db", ""))
		net, contact := newNetwork(s), time.Now()
		net.edit = func(e *view.Event) bool {
			e.LeaderAge = time.Since(contact)
			return true
		}
		upstream := newMirror(t, net, remote)
		synctest.Wait() // the name arrives after the first heartbeat
		ask(t, upstream, "db")
		m := newMirror(t, &relays{list: []*view.Relay{view.NewRelay(upstream, view.DefaultFeedConfig())}}, remote)
		ask(t, m, "web")
		synctest.Wait()
		s.apply(6, set("b", "w", "web", ""))
		<-time.After(time.Second + time.Millisecond)
		want(t, "after the next heartbeat", ask(t, m, "db"), "db: a/d")
		<-time.After(2 * time.Second)
		want(t, "without a leader", ask(t, m, "db"), "db: a/d stale")
	})
}

// TestRelayEndsStalenessAtOnce has a subscriber with rare heartbeats. It gets another one when its names are stale, and no sooner.
func TestRelayEndsStalenessAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		m := newMirror(t, newNetwork(s), remote)
		time.Sleep(time.Second)
		sub, err := view.NewRelay(m, view.DefaultFeedConfig()).Subscribe(t.Context(), nil, func() {})
		if err != nil {
			t.Fatal(err)
		}
		defer sub.Close()
		beats := func(regular bool) string {
			e, _, _, _ := sub.Next(regular)
			return fmt.Sprint(e.Heartbeat)
		}
		want(t, "a regular heartbeat", beats(true), "true")
		time.Sleep(1500 * time.Millisecond)
		want(t, "a heartbeat while current", beats(false), "false")
		time.Sleep(time.Second)
		want(t, "a heartbeat when stale", beats(false), "true")
	})
}
