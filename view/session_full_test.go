package view_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

type option = func(*view.MirrorConfig, *view.MirrorDeps)

// keeping makes a mirror keep a full copy within a budget.
func keeping(b *view.FullBudget) option {
	return func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Full = b }
}

func asClient(disk view.Storage) option { return keeping(view.NewFullBudget(64<<20, false, disk)) }

func asServer() option { return keeping(view.NewFullBudget(64<<20, true, nil)) }

// services returns the changes that register s0 to s(n-1).
func services(n int) []changefeed.Change {
	var out []changefeed.Change
	for i := range n {
		out = append(out, set("a", fmt.Sprint("s", i), fmt.Sprint("s", i), ""))
	}
	return out
}

// copyOf returns the state and the size of a mirror's full copy after two seconds.
func copyOf(m *view.Mirror) string {
	time.Sleep(2 * time.Second)
	st := m.Stats().Full
	return fmt.Sprint(st.State, " ", st.Names)
}

// countNames counts the events with the content of a name.
func countNames(net *network) *atomic.Int64 {
	n := new(atomic.Int64)
	net.count(func() {
		net.edit = func(e *view.Event) bool {
			if !e.Heartbeat && e.Subject.Kind != view.KindIndex && e.Subject.Kind != view.KindFull {
				n.Add(1)
			}
			return true
		}
	})
	return n
}

// TestFullCopy checks that names which nobody has asked for are answered without servers, also after a kill.
func TestFullCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "copies")
		s := newServer()
		s.apply(5, append(services(300), set("a", "w", "web", "192.0.2.1"), setNode("a", "10.0.0.1"), setNode("b.rack", "10.0.0.2"))...)
		net := newNetwork(s)
		m := newMirror(t, net, asClient(newSaved(t, path)))
		want(t, "loaded", copyOf(m), "current 303")
		s.apply(6, gone("a", "s1"), set("b.rack", "w", "web", ""), set("a", "n", "new", ""),
			changefeed.Change{Op: changefeed.ResolverSet, Resolver: &catalog.Resolver{Service: "alias", DefaultSubset: "v1"}})
		want(t, "changed", copyOf(m), "current 304")
		if n := net.subjects(); n != 2 || m.Stats().Names != 0 {
			t.Errorf("the copy takes %d subscriptions with the name index, and %d cached names", n, m.Stats().Names)
		}
		net.isolate(true)
		time.Sleep(3 * time.Second)
		for when, m := range map[string]*view.Mirror{"running": m, "restarted": newMirror(t, net, asClient(newSaved(t, path)))} {
			for name, answer := range map[string]string{
				"s299": "s299: a/s299", "web": "web: a/w b.rack/w", "new": "new: a/n", "alias": "alias:", "s1": "absent", "nothing": "absent",
			} {
				want(t, when, say(m, t, name), answer+" stale")
			}
			if n, st, err := m.Node(t.Context(), "", "b.rack"); err != nil || n == nil || !st.Stale || !m.Below(t.Context(), "", "rack") {
				t.Errorf("%s: node %+v, %+v, %v", when, n, st, err)
			}
			for addr, answer := range map[string]string{"192.0.2.1": "a/w=web:0@192.0.2.1", "10.0.0.2": "b.rack10.0.0.2map[]", "10.9.9.9": ""} {
				a, st, err := m.Address(t.Context(), "", netip.MustParseAddr(addr))
				want(t, when, fmt.Sprint(stateOf(nil, nil, a), " ", st.Stale, err), answer+" true <nil>")
			}
		}
		s.apply(7, gone("a", "s299"), set("a", "x", "nothing", ""), gone("a", "w"))
		net.isolate(false)
		want(t, "reconnected", copyOf(m), "current 304")
		want(t, "reconnected", say(m, t, "s299")+", "+say(m, t, "nothing")+", "+say(m, t, "web"), "absent, nothing: a/x, web: b.rack/w")
	})
}

// TestFullCopyAnswersForSilentServer checks a session that is open and delivers nothing.
func TestFullCopyAnswersForSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, services(2)...)
		net := newNetwork(s)
		m := newMirror(t, net, asClient(nil))
		want(t, "loaded", copyOf(m), "current 2")
		net.count(func() { net.mute = true })
		want(t, "at once", say(m, t, "s0"), "s0: a/s0")
		time.Sleep(3 * time.Second)
		want(t, "later", say(m, t, "s1")+", "+say(m, t, "s2"), "s1: a/s1 stale, absent stale")
	})
}

// TestFullCopyIsIncomplete checks that neither half a transfer nor a damaged file says that a name does not exist.
func TestFullCopyIsIncomplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "copies")
		s := newServer()
		s.apply(5, services(400)...)
		net := newNetwork(s)
		disk := newSaved(t, path)
		m := newMirror(t, net, asClient(disk))
		want(t, "loaded", copyOf(m), "current 400")
		m.Close()
		disk.Close()
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(string(data), "s123", "xxxx")), 0o600); err != nil {
			t.Fatal(err)
		}
		net.isolate(true)
		m = newMirror(t, net, asClient(newSaved(t, path)))
		want(t, "damaged", say(m, t, "s123")+", "+say(m, t, "s124"), "not ready, s124: a/s124 stale")

		slow := newNetwork(s)
		slow.lag = 100 * time.Millisecond
		m = newMirror(t, slow, asClient(nil))
		time.Sleep(350 * time.Millisecond)
		slow.isolate(true)
		time.Sleep(3 * time.Second)
		answers := map[string]int{}
		for i := range 400 {
			answers[strings.SplitN(say(m, t, fmt.Sprint("s", i)), " ", 2)[1][:2]]++
		}
		if len(answers) != 2 || answers["a/"] == 0 || answers["re"] == 0 {
			t.Errorf("want some names and \"not ready\" for the others, got %v", answers)
		}
	})
}

// TestFullCopyResumes checks that a restarted server sends little more than what has changed, and nothing while idle.
func TestFullCopyResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, restarted := newServer(), newServer()
		first.apply(5, services(1000)...)
		net := newNetwork(first)
		m := newMirror(t, net, asClient(nil))
		want(t, "loaded", copyOf(m), "current 1000")
		restarted.feed.Apply(changefeed.Batch{Index: 9, Reset: true, Changes: append(services(999), set("b", "s0", "s0", ""))})
		sent := countNames(net)
		net.count(func() { net.servers = []*server{restarted} })
		net.drop()
		want(t, "resumed", copyOf(m), "current 999")
		if n := sent.Swap(0); n == 0 || n > 20 {
			t.Errorf("%d names were sent for two changes", n)
		}
		asks := net.asked(view.Subject{Kind: view.KindFull})
		time.Sleep(5 * time.Minute)
		if more := net.asked(view.Subject{Kind: view.KindFull}) - asks; more != 0 || sent.Load() != 0 {
			t.Errorf("an idle copy cost %d asks and %d events", more, sent.Load())
		}
		net.isolate(true)
		want(t, "afterwards", say(m, t, "s0")+", "+say(m, t, "s999"), "s0: a/s0 b/s0, absent")
	})
}

func TestFullCopyNameLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(func(c *view.FeedConfig) { c.Full.Names = 16 })
		s.apply(5, services(16)...)
		net := newNetwork(s)
		client, server := newMirror(t, net, asClient(nil)), newMirror(t, newNetwork(s), asServer())
		want(t, "at the limit", copyOf(client), "current 16")
		want(t, "asked", say(client, t, "s0"), "s0: a/s0")
		s.apply(6, services(17)...)
		want(t, "beyond it", copyOf(client)+", "+copyOf(server), "names 0, current 17")
		net.isolate(true)
		want(t, "beyond it", say(client, t, "s0")+", "+say(client, t, "s1"), "s0: a/s0, not ready")
		net.isolate(false)
		s.apply(7, gone("a", "s16"), gone("a", "s15"))
		want(t, "just below it", copyOf(client), "names 0")
		s.apply(8, gone("a", "s14"))
		want(t, "well below it", copyOf(client), "current 14")
	})
}

func TestFullCopyPushLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(func(c *view.FeedConfig) { c.Full.Pushes, c.Heartbeat = 4, 2*time.Second })
		s.apply(5, services(3)...)
		net := newNetwork(s)
		patient := func(c *view.MirrorConfig, _ *view.MirrorDeps) { c.Heartbeat, c.StaleAfter = time.Minute, time.Hour }
		index := uint64(5)
		change := func(every, until time.Duration) {
			for range until / every {
				time.Sleep(every)
				index++
				s.apply(index, set("a", "s0", "s0", fmt.Sprint("v", index)))
			}
		}
		m := newMirror(t, net, asClient(nil), patient)
		change(time.Second/3, 4*time.Minute)
		want(t, "one agent", copyOf(m), "current 3")
		newMirror(t, net, asClient(nil), patient)
		change(time.Second/3, 2*time.Minute)
		want(t, "two agents", copyOf(m), "pushes 0")
		change(2*time.Second/3, 35*time.Minute)
		want(t, "just below the limit", copyOf(m), "pushes 0")
		asks := net.asked(view.Subject{Kind: view.KindFull})
		time.Sleep(25 * time.Minute)
		want(t, "calm", fmt.Sprint(copyOf(m), ", ", net.asked(view.Subject{Kind: view.KindFull})-asks), "pushes 0, 0")
		time.Sleep(6 * time.Minute)
		want(t, "calm for long", copyOf(m), "current 3")
	})
}

// TestFullCopyPacesLoads checks that many agents which want their copies at once get them one after the other.
func TestFullCopyPacesLoads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, services(2000)...)
		var sessions []view.Session
		again := 0
		for range 20 {
			session, err := s.feed.Session(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer session.Close()
			if err := session.Send(view.Ask{Subject: view.Subject{Kind: view.KindFull}, Seq: 1}); err != nil {
				t.Fatal(err)
			}
			sessions = append(sessions, session)
		}
		for _, session := range sessions {
			events := collect(t, session)
			if len(events) != 1 {
				t.Fatalf("%d events before the subscriber has asked for a chunk", len(events))
			}
			if events[0].Full.State == view.FullAgain {
				again++
			}
		}
		want(t, "agents that come again later", fmt.Sprint(again), "9")
	})
}

// TestFullCopyMemory checks that datacenters share one budget, which leaves the names in use alone.
func TestFullCopyMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		small, large := newServer(), newServer()
		small.apply(5, services(10)...)
		large.apply(5, services(100)...)
		budget := view.NewFullBudget(100<<10, true, nil)
		near, far := newNetwork(small), newNetwork(large)
		sent := countNames(far)
		a, b := newMirror(t, near, keeping(budget)), newMirror(t, far, keeping(budget))
		want(t, "at first", fmt.Sprint(copyOf(a), ", ", copyOf(b), ", ", sent.Load()), "current 10, memory 0, 0")
		want(t, "asked", say(a, t, "s1"), "s1: a/s1")
		small.apply(6, services(100)...)
		want(t, "grown", copyOf(a)+", "+say(a, t, "s1"), "memory 0, s1: a/s1")
		large.restore(6, services(50)...)
		far.drop()
		want(t, "shrunk", copyOf(b), "current 50")
	})
}

// TestFullCopyReturns checks that a copy which has outgrown its budget for a minute is logged once, and soon comes back.
func TestFullCopyReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, services(10)...)
		core, logs := observer.New(zap.InfoLevel)
		m := newMirror(t, newNetwork(s), keeping(view.NewFullBudget(100<<10, false, nil)),
			func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Logger = zap.New(core) })
		want(t, "at first", copyOf(m), "current 10")
		s.apply(6, services(100)...)
		time.Sleep(time.Minute)
		want(t, "grown", copyOf(m), "memory 0")
		surplus := services(100)[10:]
		for i := range surplus {
			surplus[i].Op = changefeed.InstanceGone
		}
		s.apply(7, surplus...)
		time.Sleep(2 * time.Minute)
		want(t, "shrunk", copyOf(m), "current 10")
		dropped := logs.FilterMessageSnippet("is dropped").FilterField(zap.String("reason", "memory"))
		want(t, "log lines", fmt.Sprint(dropped.Len(), logs.FilterMessageSnippet("is current again").Len()), "1 1")
	})
}

// TestFullCopyRights checks that the copy has what the token may read, in memory and on disk.
func TestFullCopyRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rights{names: map[string]string{"narrow": "web n1", "other": "n2"}}
		feed := filteredFeed(r)
		net := newNetwork(&server{feed: feed})
		path := filepath.Join(t.TempDir(), "copies")
		m := newMirror(t, net, asClient(newSaved(t, path)), func(c *view.MirrorConfig, _ *view.MirrorDeps) { c.Secret = "narrow" })
		held := func() string {
			state := copyOf(m)
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			names := slices.DeleteFunc([]string{"web1", "web2", "db1", "10.0.0.2"}, func(s string) bool { return !strings.Contains(string(data), s) })
			return fmt.Sprint(state, names)
		}
		want(t, "narrow", held(), "current 2[web1]")
		events := m.Stats().Events
		feed.Apply(changefeed.Batch{Index: 6, Changes: []changefeed.Change{set("n2", "web2", "web", "x"), set("n1", "db1", "db", "")}})
		time.Sleep(time.Millisecond)
		if n := m.Stats().Events - events; n > 1 { // a heartbeat
			t.Errorf("changes of hidden names caused %d events", n)
		}
		for _, step := range []struct{ names, want string }{
			{"all", "current 4[web1 web2 db1 10.0.0.2]"}, {"web n1", "current 2[web1]"}, {"", "token 0[]"}, {"db n1", "current 2[db1]"},
		} {
			r.rule("narrow", step.names)
			feed.Reauthorize(t.Context())
			time.Sleep(5 * time.Second)
			want(t, "rights "+step.names, held(), step.want)
		}
		m.SetSecret("other")
		want(t, "another token", held(), "current 1[10.0.0.2]")
	})
}

// TestFullCopyAwaitsRestore checks that an empty cluster does not take the copy away before it has its data.
func TestFullCopyAwaitsRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost, empty := newServer(), newServer()
		lost.apply(5, services(3)...)
		empty.cluster, empty.epoch = "c2", 0
		empty.apply(1, setNode("server", "10.0.0.9"))
		net := newNetwork(lost)
		m := newMirror(t, net, asClient(nil))
		want(t, "loaded", copyOf(m), "current 3")
		net.count(func() { net.servers = []*server{empty} })
		net.drop()
		time.Sleep(time.Minute)
		if m.Lacks("", view.KindService, []byte("s1")) {
			t.Error("the fast path calls a name of the former cluster missing")
		}
		want(t, "empty cluster", copyOf(m)+", "+say(m, t, "s1")+", "+say(m, t, "s7"), "waiting 3, s1: a/s1 stale, absent")
		empty.restore(2, services(2)...)
		time.Sleep(15 * time.Second)
		want(t, "restored", copyOf(m)+", "+say(m, t, "s1")+", "+say(m, t, "s2"), "current 2, s1: a/s1, absent")
	})
}

// TestRecalledNameEndsWithRestore has a name that is kept from the former cluster, and then replaced by the newer full copy.
func TestRecalledNameEndsWithRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost, rebuilt := newServer(), newServer()
		lost.apply(5, services(3)...)
		rebuilt.cluster = "c2"
		rebuilt.restore(2, services(2)...)
		net := newNetwork(lost)
		m := newMirror(t, net, asClient(nil))
		want(t, "loaded", say(m, t, "s2")+", "+copyOf(m), "s2: a/s2, current 3")
		net.count(func() { net.edit = func(e *view.Event) bool { return !e.Heartbeat || e.Position.Index != 6 } })
		lost.apply(6, setNode("a", "10.0.0.1")) // only the copy reaches this index
		for m.Stats().Full.Names == 3 {
			time.Sleep(10 * time.Millisecond)
		}
		net.count(func() { net.servers = []*server{rebuilt} })
		net.drop()
		time.Sleep(3 * time.Second)
		unpin, err := m.Pin("s2")
		if err != nil {
			t.Fatal(err)
		}
		defer unpin()
		want(t, "while agents register again", say(m, t, "s2"), "s2: a/s2 stale")
		time.Sleep(15 * time.Second)
		want(t, "afterwards", say(m, t, "s2"), "absent")
	})
}

// TestFullCopyThroughRelay checks a site behind a hub, and a client agent of that site.
func TestFullCopyThroughRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, services(300)...)
		far := newNetwork(s)
		far.isolate(true)
		relay := func(m *view.Mirror) *relays {
			return &relays{list: []*view.Relay{view.NewRelay(m, view.DefaultFeedConfig())}}
		}
		hub := newMirror(t, far, remote, keeping(view.NewFullBudget(1<<20, true, nil)))
		site := newMirror(t, relay(hub), remote, asServer())
		client := newMirror(t, relay(site), remote)
		want(t, "before the hub has it", copyOf(site), "waiting 0")
		far.isolate(false)
		want(t, "loaded", copyOf(site), "current 300")
		s.apply(6, services(1000)...)
		want(t, "too large for the hub", copyOf(hub)+", "+copyOf(site), "memory 0, relay 0")
		s.restore(7, services(200)...)
		far.drop()
		time.Sleep(2 * time.Second)
		s.apply(8, gone("a", "s1"), set("b", "s2", "s2", ""))
		want(t, "changed", copyOf(site), "current 199")
		far.isolate(true)
		hub.Close()
		time.Sleep(3 * time.Second)
		for _, m := range []*view.Mirror{client, site} {
			want(t, "cut off", ask(t, m, "s2")+", "+ask(t, m, "s1"), "s2: a/s2 b/s2 stale, not ready")
		}
	})
}

// delayed is a Source whose sessions take 30 ms for each Ask.
type delayed struct{ view.Source }

type delayedSession struct{ view.Session }

func (s delayed) Session(ctx context.Context, dc string) (view.Session, error) {
	session, err := s.Source.Session(ctx, dc)
	return delayedSession{session}, err
}

func (s delayedSession) Send(a view.Ask) error {
	time.Sleep(30 * time.Millisecond)
	return s.Session.Send(a)
}

// TestFullCopyOfLostDatacenter checks that a client agent waits for its server's copy, and no longer than the server needs.
func TestFullCopyOfLostDatacenter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, services(1)...)
		far := newNetwork(s)
		server := newMirror(t, far, remote, asServer())
		source := delayed{&relays{list: []*view.Relay{view.NewRelay(server, view.DefaultFeedConfig())}}}
		client := newMirror(t, source, remote, func(c *view.MirrorConfig, _ *view.MirrorDeps) { c.Relayed = true })
		want(t, "loaded", copyOf(server), "current 1")
		far.isolate(true)
		time.Sleep(10 * time.Second)
		began := time.Now()
		got := ask(t, client, "s0") + ", " + ask(t, client, "s1")
		want(t, "lost", fmt.Sprint(got, " in ", time.Since(began)), "s0: a/s0 stale, not ready in 60ms")
	})
}

// TestFullCopyOfMesh checks that a restarted agent has the mesh's names, and does not guess at intentions.
func TestFullCopyOfMesh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "copies")
		native := set("a", "db", "db", "")
		native.Instance.Service.Connect.Native = true
		s := newServer()
		s.apply(5, native, changefeed.Change{Op: changefeed.MeshSet, Mesh: &changefeed.Mesh{Service: "db", Virtual: "240.0.0.1"}},
			changefeed.Change{Op: changefeed.DocumentSet, Document: &changefeed.Document{Owner: &changefeed.Owner{Address: "240.0.0.1", Service: "db"}}},
			changefeed.Change{Op: changefeed.DocumentSet, Document: &changefeed.Document{Policy: &changefeed.Policy{Service: "db"}}})
		net := newNetwork(s)
		first := newMirror(t, net, asClient(newSaved(t, path)))
		want(t, "loaded", copyOf(first), "current 3")
		net.isolate(true)
		m := newMirror(t, net, asClient(newSaved(t, path)))
		if e, _, err := m.Endpoints(t.Context(), "", "db"); e.Mesh() == nil || e.Mesh().Virtual != "240.0.0.1" || len(e.Instances) != 1 {
			t.Errorf("endpoints: %+v, %v", e, err)
		}
		if d, _, err := m.Document(t.Context(), "", view.Subject{Kind: view.KindOwner, Name: "240.0.0.1"}); d == nil || d.Owner.Service != "db" {
			t.Errorf("owner: %+v, %v", d, err)
		}
		if d, _, err := m.Document(t.Context(), "", view.PolicySubject("db")); !isUnavailable(err) {
			t.Errorf("intentions: %+v, %v", d, err)
		}
		want(t, "missing", say(m, t, "web"), "absent stale")

		resumed := newNetwork(s)
		sent := countNames(resumed)
		m.Close()
		m = newMirror(t, resumed, asClient(newSaved(t, path)))
		want(t, "state and names sent after a restart", fmt.Sprint(copyOf(m), ", ", sent.Load()), "current 3, 0")
		s.apply(6, changefeed.Change{Op: changefeed.MeshSet, Mesh: &changefeed.Mesh{Service: "db", Virtual: "240.0.0.2"}})
		net.isolate(false)
		want(t, "reconnected", copyOf(first), "current 3")
		net.isolate(true)
		if e, _, err := first.Endpoints(t.Context(), "", "db"); e.Mesh() == nil || e.Mesh().Virtual != "240.0.0.2" {
			t.Errorf("endpoints that changed during the outage: %+v, %v", e.Mesh(), err)
		}
	})
}
