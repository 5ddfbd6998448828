package view_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/view"
)

// lookUp returns the results of lookups that a mirror's token decides.
func lookUp(t *testing.T, m *view.Mirror, names ...string) (out []string) {
	t.Helper()
	short := func(there bool, err error) string {
		switch {
		case errors.Is(err, view.ErrNoToken):
			return "no token"
		case errors.Is(err, view.ErrOtherToken):
			return "other token"
		case err != nil:
			return err.Error()
		case there:
			return "there"
		}
		return "absent"
	}
	for _, name := range names {
		s, _, err := m.Service(t.Context(), "", name)
		out = append(out, short(s != nil, err))
	}
	n, _, err := m.Node(t.Context(), "", "n1")
	out = append(out, short(n != nil, err))
	a, _, err := m.Address(t.Context(), "", netip.MustParseAddr("10.0.0.1"))
	return append(out, short(a != nil, err))
}

// TestRefusedToken checks that a name which a valid token may not read does not exist,
// and that every name is an error with an invalid token. It does so for the agent's own
// datacenter, and for a remote one through a relay.
func TestRefusedToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := &rights{names: map[string]string{"s": "all", "t": "all"}}
		s := &server{feed: filteredFeed(r)}
		var heard atomic.Bool
		with := func(secret string) func(*view.MirrorConfig, *view.MirrorDeps) {
			return func(cfg *view.MirrorConfig, deps *view.MirrorDeps) {
				cfg.Secret, cfg.CheckSecret = secret, true
				deps.Refused = func(_ string, err error) error {
					heard.Store(true)
					return fmt.Errorf("%w: explained", err)
				}
			}
		}
		local := newMirror(t, newNetwork(s), with("s"))
		servers := &relays{list: []*view.Relay{view.NewRelay(newMirror(t, newNetwork(s), remote, with("s")), view.DefaultFeedConfig())}}
		time.Sleep(time.Second)
		far, stranger := newMirror(t, servers, remote, with("s")), newMirror(t, servers, remote, with("t"))
		both := func(what, want string) {
			t.Helper()
			time.Sleep(time.Second)
			for name, m := range map[string]*view.Mirror{"own datacenter": local, "remote datacenter": far} {
				if got := fmt.Sprint(lookUp(t, m, "web", "none")); got != want {
					t.Errorf("%s, %s: %s, want %s", what, name, got, want)
				}
			}
		}
		both("a valid token", "[there absent there there]")
		if got := fmt.Sprint(lookUp(t, stranger, "web", "none")); got != "[other token other token other token other token]" {
			t.Errorf("a token that is not that of the servers: %s", got)
		}
		heard.Store(false)
		r.rule("s", "")
		s.feed.Reauthorize(t.Context())
		synctest.Wait()
		if !heard.Load() {
			t.Error("nobody heard at once that the token is gone")
		}
		both("a deleted token", "[no token no token no token no token]")
		r.rule("s", "all")
		s.feed.Reauthorize(t.Context())
		both("the token is back", "[there absent there there]")
		r.rule("s", "db")
		s.feed.Reauthorize(t.Context())
		both("the rules hide it", "[absent absent absent absent]")
	})
}

// TestSlowRefusalIsNoDistance checks that lookups do not wait longer because a near server takes long to refuse a token.
func TestSlowRefusalIsNoDistance(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		net := newNetwork(s)
		m := newMirror(t, as(net, view.Peer{Handshake: 500 * time.Millisecond})) // the server was frozen at that time
		time.Sleep(time.Second)
		net.count(func() {
			net.lag = 80 * time.Millisecond
			net.edit = func(e *view.Event) bool {
				if e.Subject == svc("web") {
					e.End, e.Changes, e.Reset, e.Position = view.EndDenied, nil, false, view.Position{}
				}
				return true
			}
		})
		for range 3 {
			want(t, "denied", say(m, t, "web"), "error permission denied")
			time.Sleep(time.Second)
		}
		if m.Far() {
			t.Error("the server counts as far away")
		}
	})
}

// TestSlowAcceptanceIsNoDistance checks the same for a server that takes long to accept a token which it has refused so far.
func TestSlowAcceptanceIsNoDistance(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		net := newNetwork(s)
		net.edit = func(e *view.Event) bool {
			if !e.Heartbeat && e.Subject != svc("web") {
				e.End, e.Changes, e.Reset, e.Position = view.EndDenied, nil, false, view.Position{}
			}
			return true
		}
		m := newMirror(t, as(net, view.Peer{Handshake: time.Millisecond}))
		time.Sleep(time.Second)
		net.count(func() { net.lag = 80 * time.Millisecond })
		say(m, t, "web")
		time.Sleep(time.Second)
		if m.Far() {
			t.Error("the server counts as far away")
		}
	})
}

// TestRelayWithoutIndex checks that an agent does not call a datacenter lost because it came to its relay after that relay was
// refused the index of names.
func TestRelayWithoutIndex(t *testing.T) {
	for why, rules := range map[string]string{"the token is unknown": "", "the token reads only some names": "db"} {
		t.Run(why, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := &server{feed: filteredFeed(&rights{names: map[string]string{"s": rules}})}
				secret := func(cfg *view.MirrorConfig, _ *view.MirrorDeps) { cfg.Secret, cfg.CheckSecret = "s", true }
				relay := view.NewRelay(newMirror(t, newNetwork(s), remote, secret), view.DefaultFeedConfig())
				time.Sleep(time.Second)
				late := newMirror(t, &relays{list: []*view.Relay{relay}}, remote, secret)
				time.Sleep(20 * time.Second)
				if status := late.Status(); status.Lost {
					t.Errorf("the datacenter is lost: %+v", status)
				}
			})
		})
	}
}

// The datacenter refuses the relay's token before the relay's own datacenter knows that it was deleted.
func TestRefusalOfRelayIsNotPassedOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := &rights{names: map[string]string{"relay": "all"}}
		s := &server{feed: filteredFeed(r)}
		with := func(secret string) func(*view.MirrorConfig, *view.MirrorDeps) {
			return func(cfg *view.MirrorConfig, _ *view.MirrorDeps) {
				cfg.Secret, cfg.CheckSecret = secret, true
				cfg.MayShare = func(context.Context, string, string, string) (bool, error) { return true, nil }
			}
		}
		servers := &relays{list: []*view.Relay{view.NewRelay(newMirror(t, newNetwork(s), remote, with("relay")), view.DefaultFeedConfig())}}
		time.Sleep(time.Second)
		same, other := newMirror(t, servers, remote, with("relay")), newMirror(t, servers, remote, with("other"))
		time.Sleep(time.Second)
		known := ask(t, other, "web")
		want(t, "at first", ask(t, same, "web"), known)
		r.rule("relay", "")
		s.feed.Reauthorize(t.Context())
		time.Sleep(10 * time.Second)
		want(t, "another token", ask(t, other, "web"), known+" stale")
		want(t, "the relay's token", lookUp(t, same, "web")[0], "no token")
		if other.Status().InvalidToken {
			t.Error("the status blames the subscriber's token")
		}
	})
}

// A server that has restarted while the primary datacenter is away sends heartbeats, but cannot check the token.
func TestStatusOfServerThatServesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""))
		net := newNetwork(s)
		var mute atomic.Bool
		net.edit = func(e *view.Event) bool { return e.Heartbeat || !mute.Load() }
		m := newMirror(t, net)
		want(t, "at first", say(m, t, "web"), "web: a/w")
		mute.Store(true)
		net.replace(s)
		time.Sleep(10 * time.Second)
		want(t, "with heartbeats only", say(m, t, "web"), "web: a/w stale")
		if st := m.Status(); !st.Stale || st.Age < 10*time.Second {
			t.Errorf("with heartbeats only: %+v", st)
		}
		mute.Store(false)
		net.replace(s)
		if st := m.Status(); st.Stale {
			t.Errorf("afterwards: %+v", st)
		}
	})
}

// A hub lends its token to a branch, so the relay sees the same token, and only Event.ForOtherToken protects the branch.
func TestRefusalOfLentTokenKeepsNames(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := &rights{names: map[string]string{"hub": "all"}}
		s := &server{feed: filteredFeed(r)}
		with := func(cfg *view.MirrorConfig, _ *view.MirrorDeps) { cfg.Secret, cfg.CheckSecret = "hub", true }
		hub := &relays{list: []*view.Relay{view.NewRelay(newMirror(t, newNetwork(s), remote, with, asServer()), view.DefaultFeedConfig())}}
		time.Sleep(time.Second)
		branch, same := newMirror(t, lending{hub}, remote, with, asServer()), newMirror(t, hub, remote, with, asServer())
		size := strings.TrimPrefix(copyOf(branch), "current ")
		known := ask(t, branch, "web")
		r.rule("hub", "")
		s.feed.Reauthorize(t.Context())
		time.Sleep(10 * time.Second)
		want(t, "a known name", ask(t, branch, "web"), known+" stale")
		want(t, "the full copies", copyOf(branch)+", "+copyOf(same), "waiting "+size+", relay 0")
	})
}

// lending is a Source whose server reads names with its own token.
type lending struct{ view.Source }

type lendingSession struct{ view.Session }

func (s lending) Session(ctx context.Context, dc string) (view.Session, error) {
	session, err := s.Source.Session(ctx, dc)
	return lendingSession{session}, err
}

func (s lendingSession) Recv() (view.Event, error) {
	e, err := s.Session.Recv()
	return e.ForOtherToken(), err
}

// TestRefusalOfNewSecretKeepsNames has a server that never learns of a renewed secret.
func TestRefusalOfNewSecretKeepsNames(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := &server{feed: filteredFeed(&rights{names: map[string]string{"s": "all"}})}
		m := newMirror(t, newNetwork(s), func(cfg *view.MirrorConfig, _ *view.MirrorDeps) { cfg.Secret = "s" })
		want := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			if got := fmt.Sprint(lookUp(t, m, "web")); got != want {
				t.Errorf("after a further %v: %s, want %s", after, got, want)
			}
		}
		want(time.Second, "[there there there]")
		m.SetToken(view.Token{Secret: "new", Renewed: true})
		want(3*time.Second, "[there there there]")
		want(7*time.Second, "[no token no token no token]")
	})
}
