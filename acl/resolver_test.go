package acl

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
)

// servers answers the requests of a Resolver.
type servers struct {
	mu    sync.Mutex
	asked int
	slow  time.Duration
	err   error                // returned for every request if set
	rules map[string]string    // by secret; a missing one has no token
	ends  map[string]time.Time // expiry of tokens
}

func (s *servers) ask(ctx context.Context, secret string) (*Resolution, error) {
	s.mu.Lock()
	s.asked++
	slow, err := s.slow, s.err
	rules, ok := s.rules[secret]
	end, ending := s.ends[secret]
	s.mu.Unlock()
	select {
	case <-time.After(slow):
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, fault.Newf(fault.NotFound, "ACL not found")
	}
	out := &Resolution{Accessor: "of-" + secret, Policies: []*Policy{{ID: "p", Name: "p", Rules: rules}}}
	if ending {
		out.Ends = &end
	}
	return out, nil
}

func (s *servers) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// count returns the number of requests since the last call.
func (s *servers) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.asked
	s.asked = 0
	return n
}

const readsNodes = `node_prefix "" { policy = "read" }`

func resolver(t *testing.T, s *servers, cfg ResolverConfig) *Resolver {
	t.Helper()
	if s.rules == nil {
		s.rules = map[string]string{"t": readsNodes}
	}
	cfg.Datacenter = "dc1"
	r, err := NewResolver(cfg, s.ask)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}

// may checks node:read and returns the result as a word.
func may(t *testing.T, r *Resolver, secret string) string {
	t.Helper()
	b, err := r.Principal(t.Context(), secret)
	switch {
	case err != nil && errors.Is(err, fault.Denied):
		return "no token"
	case err != nil:
		return err.Error()
	case b.Need(Node, "n", Read) == nil:
		return "yes"
	}
	return "no"
}

func want(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestResolverRemembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{}
		r := resolver(t, s, ResolverConfig{TTL: 30 * time.Second})
		for range 5 {
			want(t, "a token", may(t, r, "t"), "yes")
			want(t, "no token", may(t, r, "x"), "no token")
		}
		if n := s.count(); n != 2 {
			t.Errorf("asked %d times", n)
		}
		s.set(func() { delete(s.rules, "t"); s.rules["x"] = readsNodes })
		want(t, "taken back, and not yet known", may(t, r, "t"), "yes")
		time.Sleep(2 * time.Second)
		want(t, "made meanwhile", may(t, r, "x"), "yes")
		time.Sleep(29 * time.Second)
		want(t, "taken back", may(t, r, "t"), "no token")
	})
}

func TestResolverEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{ends: map[string]time.Time{"t": time.Now().Add(time.Minute)}}
		r := resolver(t, s, ResolverConfig{TTL: time.Hour})
		want(t, "before its end", may(t, r, "t"), "yes")
		time.Sleep(time.Minute)
		want(t, "at its end", may(t, r, "t"), "no token")
	})
}

func TestResolverAsksOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{slow: time.Second}
		r := resolver(t, s, ResolverConfig{TTL: time.Minute})
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() { want(t, "together", may(t, r, "t"), "yes") })
		}
		wg.Wait()
		if n := s.count(); n != 1 {
			t.Errorf("asked %d times", n)
		}
		// A caller that gives up returns at once, and the others still get the answer.
		s.set(func() { s.rules["slow"] = readsNodes })
		noWait, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := r.Principal(noWait, "slow"); fault.Of(err) != fault.Unavailable {
			t.Errorf("who gave up got %v", err)
		}
		want(t, "who waited", may(t, r, "slow"), "yes")
		if n := s.count(); n != 1 {
			t.Errorf("asked %d times", n)
		}
	})
}

func TestResolverDown(t *testing.T) {
	for _, tt := range []struct {
		policy       string
		allow        bool
		known, other string
	}{
		{DownExtend, false, "yes", "no"},
		{DownExtend, true, "yes", "yes"},
		{DownAsync, false, "yes", "no"},
		{DownAllow, false, "yes", "yes"},
		{DownDeny, false, "no", "no"},
		{DownDeny, true, "no", "no"},
	} {
		t.Run(tt.policy+" "+strconv.FormatBool(tt.allow), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &servers{}
				r := resolver(t, s, ResolverConfig{Options: Options{DefaultAllow: tt.allow}, TTL: 10 * time.Second, DownPolicy: tt.policy})
				want(t, "before", may(t, r, "t"), "yes")
				s.set(func() { s.err = fault.Newf(fault.Unavailable, "no server") })
				want(t, "within its time", may(t, r, "t"), "yes")
				for range 3 {
					time.Sleep(11 * time.Second)
					want(t, "known", may(t, r, "t"), tt.known)
					want(t, "known, right after the failed lookup", may(t, r, "t"), tt.known)
					want(t, "not known", may(t, r, "other"), tt.other)
				}
				if _, err := r.Resolved(t.Context(), "other"); fault.Of(err) != fault.Unavailable {
					t.Errorf("said of who is not known: %v", err)
				}
				s.set(func() { s.err = nil })
				time.Sleep(11 * time.Second)
				may(t, r, "other") // async-cache refreshes in the background
				synctest.Wait()
				want(t, "after", may(t, r, "other"), "no token")
				want(t, "after", may(t, r, "t"), "yes")
			})
		})
	}
}

func TestRefusalNamesDownPolicy(t *testing.T) {
	s := &servers{}
	r := resolver(t, s, ResolverConfig{TTL: time.Hour})
	for _, c := range []struct {
		secret string
		down   error
	}{{"t", nil}, {"other", fault.Newf(fault.Unavailable, "no server")}} {
		s.set(func() { s.err = c.down })
		b, err := r.Principal(t.Context(), c.secret)
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Need(Node, "n", Write); err == nil || strings.Contains(err.Error(), "down_policy") != (c.down != nil) {
			t.Errorf("the refusal for %q is %v", c.secret, err)
		}
	}
}

// TestResolverAsync checks that no request waits for a token that is in the cache.
func TestResolverAsync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{slow: time.Second}
		r := resolver(t, s, ResolverConfig{TTL: 10 * time.Second, DownPolicy: DownAsync})
		want(t, "the first", may(t, r, "t"), "yes")
		s.set(func() { delete(s.rules, "t") })
		time.Sleep(11 * time.Second)
		began := time.Now()
		want(t, "what was known", may(t, r, "t"), "yes")
		if waited := time.Since(began); waited != 0 {
			t.Errorf("waited for %s", waited)
		}
		time.Sleep(1001 * time.Millisecond)
		want(t, "what is known now", may(t, r, "t"), "no token")
	})
}

// waitOf returns the result of may and how long it took.
func waitOf(t *testing.T, r *Resolver, secret string) string {
	began := time.Now()
	return fmt.Sprint(may(t, r, secret), " after ", time.Since(began))
}

// TestTokenInUseNeverWaits goes through slow servers, an outage, and a revocation.
func TestTokenInUseNeverWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 30 * time.Second
		s := &servers{slow: time.Second}
		r := resolver(t, s, ResolverConfig{TTL: ttl})
		want(t, "the first", waitOf(t, r, "t"), "yes after 1s")
		for _, slow := range []time.Duration{time.Second, time.Hour, time.Second} {
			s.set(func() { s.slow = slow })
			for range 200 {
				time.Sleep(time.Second)
				want(t, fmt.Sprint("with servers that take ", slow), waitOf(t, r, "t"), "yes after 0s")
			}
		}
		s.set(func() { delete(s.rules, "t") })
		for range ttl / time.Second {
			time.Sleep(time.Second)
			may(t, r, "t")
		}
		want(t, "a TTL after the revocation", may(t, r, "t"), "no token")
	})
}

func TestPastFailureExtendsNoOtherToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{}
		r := resolver(t, s, ResolverConfig{TTL: 30 * time.Second})
		want(t, "before", may(t, r, "t"), "yes")
		s.set(func() { delete(s.rules, "t"); s.slow = time.Hour })
		time.Sleep(time.Hour)
		want(t, "a new token", waitOf(t, r, "u"), "no after 10s")
		want(t, "a new token after a failure", waitOf(t, r, "v"), "no after 700ms")
		s.set(func() { s.slow = 0 })
		time.Sleep(fetchTimeout + 2*downPause)
		want(t, "the deleted token", may(t, r, "t"), "no token")
	})
}

func TestIdleTokenWaitsOnce(t *testing.T) {
	for _, c := range []struct {
		name, policy  string
		before, after time.Duration // what the servers take
		first, second string
	}{
		{"silent servers", DownExtend, 0, time.Hour, "yes after 700ms", "yes after 0s"},
		{"far servers", DownExtend, 800 * time.Millisecond, 2 * time.Second, "no token after 2s", "no token after 0s"},
		{"slow servers give no rights", DownAllow, 0, 5 * time.Second, "no token after 5s", "no token after 0s"},
		{"silent servers and deny", DownDeny, 0, time.Hour, "no after 10s", "no after 0s"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &servers{slow: c.before}
				r := resolver(t, s, ResolverConfig{TTL: 10 * time.Second, DownPolicy: c.policy})
				want(t, "before", may(t, r, "t"), "yes")
				s.set(func() { s.slow = c.after; delete(s.rules, "t") })
				time.Sleep(time.Minute)
				want(t, "the first", waitOf(t, r, "t"), c.first)
				want(t, "the second", waitOf(t, r, "t"), c.second)
				s.set(func() { s.slow = 0 })
				time.Sleep(time.Minute)
				want(t, "long after the outage", may(t, r, "t"), "no token")
			})
		})
	}
}

func TestResolverIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{}
		r := resolver(t, s, ResolverConfig{TTL: time.Hour, CacheBytes: 1 << 20})
		want(t, "a token", may(t, r, "t"), "yes")
		for i := range 2 * maxUnknown {
			want(t, "a guess", may(t, r, "guess"+strconv.Itoa(i)), "no token")
		}
		s.set(func() { s.err = fault.Newf(fault.Unavailable, "no server") })
		want(t, "a token after many guesses", may(t, r, "t"), "yes")
		s.set(func() {
			s.err = nil
			for i := range 2 * maxUnknown {
				s.rules["many"+strconv.Itoa(i)] = readsNodes
			}
		})
		for i := range 2 * maxUnknown {
			want(t, "one of many", may(t, r, "many"+strconv.Itoa(i)), "yes")
		}
		if r.tokens.Size() > 1<<20 || len(r.unknown) > maxUnknown || len(r.lookups) != 0 {
			t.Errorf("%d bytes of tokens, %d guesses, %d flights", r.tokens.Size(), len(r.unknown), len(r.lookups))
		}
	})
}

func TestResolverAnonymousAndClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{rules: map[string]string{AnonymousSecret: readsNodes, "broken": `nonsense {`}, slow: time.Second}
		r := resolver(t, s, ResolverConfig{TTL: time.Hour})
		want(t, "nobody", may(t, r, ""), "yes")
		want(t, "a policy that cannot be read", may(t, r, "broken"), "no token")
		var wg sync.WaitGroup
		wg.Go(func() { want(t, "under way", may(t, r, "t"), "no") })
		synctest.Wait()
		if err := r.Close(); err != nil {
			t.Error(err)
		}
		wg.Wait()
		if _, err := r.Principal(t.Context(), "later"); fault.Of(err) != fault.Unavailable {
			t.Errorf("after the end: %v", err)
		}
	})
	if _, err := NewResolver(ResolverConfig{DownPolicy: "perhaps"}, nil); err == nil {
		t.Error("a down policy that there is not")
	}
}
