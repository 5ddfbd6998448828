package view_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// rights has a FilterFunc whose result can be changed.
type rights struct {
	mu    sync.Mutex
	names map[string]string // by token: names, separated by spaces; "all"; no entry: denied
}

func (r *rights) judge(_ context.Context, secret string) (view.Filter, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	names, known := r.names[secret]
	if !known {
		return view.Filter{}, fault.Newf(fault.Denied, "ACL not found")
	}
	if names == "all" {
		return view.Filter{Rules: names}, nil
	}
	may := func(name string) bool { return slices.Contains(strings.Fields(names), name) }
	return view.Filter{Service: may, Node: may, Rules: names}, nil
}

func (r *rights) rule(secret, names string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if names == "" {
		delete(r.names, secret)
		return
	}
	r.names[secret] = names
}

// filteredFeed returns a feed with two instances of web and one of db.
func filteredFeed(r *rights) *view.Feed {
	dir := view.NewDirectory()
	f := view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{
		Origin: func() (string, uint64) { return "c", 1 }, LeaderAge: func() time.Duration { return 0 }, FilterFor: r.judge,
	}, dir)
	f.Apply(changefeed.Batch{Index: 5, Changes: []changefeed.Change{
		setNode("n1", "10.0.0.1"), setNode("n2", "10.0.0.2"), set("n1", "web1", "web", ""), set("n2", "web2", "web", ""), set("n1", "db1", "db", "10.9.9.9"),
	}})
	dir.SetReady()
	return f
}

// nextEvent returns the next event that is not a heartbeat, as text.
func toldOf(t *testing.T, s view.Session) string {
	t.Helper()
	for {
		e, err := s.Recv()
		if err != nil {
			t.Fatal(err)
		}
		if e.Heartbeat {
			continue
		}
		var what []string
		for _, c := range e.Changes {
			switch {
			case c.Op == changefeed.InstanceGone:
				what = append(what, "-"+c.Instance.Service.ID)
			case c.Instance != nil:
				what = append(what, c.Instance.Service.ID)
			default:
				what = append(what, c.Node.Name)
			}
		}
		out := e.Subject.String() + ":"
		if e.Reset {
			out += " all"
		}
		return strings.TrimSpace(strings.Join(append([]string{out, e.End}, what...), " "))
	}
}

func TestSubscribersSeeWhatTheyMay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rights{names: map[string]string{"all": "all", "web": "web n1", "node": "n1", "": "x"}}
		f := filteredFeed(r)
		defer f.Close()
		for _, q := range []struct {
			secret string
			ask    view.Subject
			want   string
		}{
			{"all", view.Subject{Kind: view.KindService, Name: "web"}, "service web: all  web1 web2"},
			{"web", view.Subject{Kind: view.KindService, Name: "web"}, "service web: all  web1"},
			{"web", view.Subject{Kind: view.KindService, Name: "db"}, "service db: all"},
			{"web", view.Subject{Kind: view.KindNode, Name: "n1"}, "node n1: all  n1"},
			{"web", view.Subject{Kind: view.KindNode, Name: "n2"}, "node n2: all"},
			{"node", view.Subject{Kind: view.KindService, Name: "web"}, "service web: all"},
			{"", view.Subject{Kind: view.KindService, Name: "web"}, "service web: all"},
			{"web", view.Subject{Kind: view.KindAddress, Name: "10.9.9.9"}, "address 10.9.9.9: all"},
			{"all", view.Subject{Kind: view.KindAddress, Name: "10.9.9.9"}, "address 10.9.9.9: all  db1"},
			{"web", view.Subject{Kind: view.KindIndex}, "index : denied"},
			{"nobody's", view.Subject{Kind: view.KindService, Name: "web"}, "service web: denied"},
		} {
			s, err := f.Session(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if err := s.Send(view.Ask{Subject: q.ask, Secret: q.secret}); err != nil {
				t.Fatal(err)
			}
			if got := toldOf(t, s); got != q.want {
				t.Errorf("%q subscribes to %s: %q, want %q", q.secret, q.ask, got, q.want)
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

// TestRightsChange checks that subscribers get the names that they may read now at
// once, and learn nothing about other names.
func TestRightsChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rights{names: map[string]string{"s": "web n1"}}
		f := filteredFeed(r)
		defer f.Close()
		s, err := f.Session(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		subscribe := func(want string) {
			t.Helper()
			if err := s.Send(view.Ask{Subject: view.Subject{Kind: view.KindService, Name: "web"}, Secret: "s"}); err != nil {
				t.Fatal(err)
			}
			if got := toldOf(t, s); got != want {
				t.Errorf("asked: %q, want %q", got, want)
			}
		}
		change := func(rules, want string) {
			t.Helper()
			r.rule("s", rules)
			f.Reauthorize(t.Context())
			if got := toldOf(t, s); got != want {
				t.Errorf("may see %q now: %q, want %q", rules, got, want)
			}
		}
		subscribe("service web: all  web1")
		f.Apply(changefeed.Batch{Index: 6, Changes: []changefeed.Change{set("n2", "web2", "web", "10.1.1.1")}}) // hidden, so there is no event
		if got := toldOf(t, s); got != "service web:" {
			t.Errorf("a hidden instance changed: %q", got)
		}
		change("web n1 n2", "service web: all  web1 web2")
		change("all", "service web: all  web1 web2")
		f.Reauthorize(t.Context()) // no rights have changed, so there is no event
		change("web n2", "service web: all  web2")
		change("n1", "service web: denied")
		subscribe("service web: all") // as if it did not exist
		change("web n1", "service web: all  web1")
		change("", "service web: denied")
		if n := f.Stats().Subjects; n != 0 {
			t.Errorf("%d subjects still have subscribers", n)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

// TestFilteredLocal checks that a Local applies its filter, and that a new one makes
// cached answers invalid.
func TestFilteredLocal(t *testing.T) {
	dir := view.NewDirectory()
	dir.Apply(changefeed.Batch{Index: 5,
		Changes: []changefeed.Change{setNode("n1", "10.0.0.1"), setNode("n2", "10.0.0.2"), set("n1", "web1", "web", ""), set("n2", "web2", "web", "")}})
	dir.SetReady()
	l := view.NewLocal("dc1", dir).Filtered()
	count := func() (int, uint64, error) {
		svc, st, err := l.Service(t.Context(), "", "web")
		if svc == nil {
			return 0, st.Session, err
		}
		return len(svc.Instances), st.Session, err
	}
	if _, session, err := count(); !errors.Is(err, view.ErrNoRights) || session != 0 ||
		l.Validity("").Session != 0 || l.Lacks("", view.KindService, []byte("none")) {
		t.Errorf("before anything is known: session %d, %v", session, err)
	}
	r := &rights{names: map[string]string{"web": "web n1", "all": "all", "none": "x"}}
	last := uint64(0)
	for _, x := range []struct {
		secret string
		want   int
	}{{"all", 2}, {"web", 1}, {"none", 0}, {"all", 2}} {
		l.SetFilter(r.judge(t.Context(), x.secret))
		n, session, err := count()
		if n != x.want || err != nil || session == 0 || session == last || session != l.Validity("").Session {
			t.Errorf("%s: %d instances in session %d after %d, %v", x.secret, n, session, last, err)
		}
		last = session
	}
	l.SetFilter(r.judge(t.Context(), "all"))
	if _, session, _ := count(); session != last {
		t.Error("the same sight ends what is kept")
	}
	l.SetFilter(view.Filter{}, view.ErrNoRights)
	if n, session, err := count(); n != 0 || session != 0 || err == nil {
		t.Errorf("nobody can tell: %d, %d, %v", n, session, err)
	}
}

// TestRefusedAgents checks that only an agent's present token counts. A subscription may still carry a former one, as the probe of
// Mirror.WaitIndex does.
func TestRefusedAgents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rights{names: map[string]string{"former": "all", "present": "all"}}
		f := filteredFeed(r)
		defer f.Close()
		s, err := f.SubscribeAs(t.Context(), "n1", func() {})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		send := func(a view.Ask) {
			if err := s.Send(a); err != nil {
				t.Fatal(err)
			}
		}
		want := func(when string, nodes ...string) {
			t.Helper()
			f.Reauthorize(t.Context())
			if got := f.RefusedAgents(); !slices.Equal(got, nodes) {
				t.Errorf("%s: the refused agents are %q, want %q", when, got, nodes)
			}
		}
		send(view.Ask{Subject: view.ServiceSubject("db"), Secret: "former"})
		send(view.Ask{Subject: view.ServiceSubject("web"), Secret: "present"})
		send(view.Ask{Subject: view.ServiceSubject("mail"), Stop: true})
		r.rule("former", "")
		want("after the former token was deleted")
		r.rule("present", "")
		want("after the present token was deleted", "n1")
		r.rule("next", "all")
		send(view.Ask{Subject: view.ServiceSubject("web"), Secret: "next"})
		want("with a new token")
	})
}
