package prepared_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/prepared"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// servers execute prepared queries. The result of each is a list of nodes.
type servers struct {
	mu      sync.Mutex
	nodes   map[string]string
	varies  bool
	sorted  bool
	down    bool          // calls fail immediately
	frozen  bool          // calls do not return
	refused bool          // calls fail because of the ACL token
	lag     time.Duration // the age of the results
	index   uint64
	changed chan struct{}
	calls   int
	waiting int

	tooLarge bool // the results do not fit into a reply
	lagging  bool // the results have Answer.Lagging
	failover bool // the queries have a failover, which finds nothing
}

func newServers() *servers {
	return &servers{nodes: map[string]string{}, index: 1, changed: make(chan struct{})}
}

func (s *servers) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.index++
	close(s.changed)
	s.changed = make(chan struct{})
}

const hold = 30 * time.Second

func (s *servers) fetch(ctx context.Context, ask authdns.PreparedQuery, after uint64) (prepared.Answer, error) {
	end := time.Now().Add(hold)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	for {
		switch {
		case s.refused:
			return prepared.Answer{}, fault.Newf(fault.Unavailable, "%w", prepared.ErrRefused)
		case s.tooLarge:
			return prepared.Answer{}, fault.Newf(fault.Invalid, "the reply is too large")
		case s.down:
			return prepared.Answer{}, fault.Newf(fault.Unavailable, "down")
		case s.frozen, after >= s.index && time.Now().Before(end):
			changed := s.changed
			s.waiting++
			s.mu.Unlock()
			select {
			case <-ctx.Done():
			case <-changed:
			case <-time.After(time.Until(end)):
			}
			s.mu.Lock()
			s.waiting--
			if ctx.Err() != nil {
				return prepared.Answer{}, fault.With(fault.Unavailable, ctx.Err())
			}
			continue
		}
		list, ok := s.nodes[ask.Name]
		if !ok {
			return prepared.Answer{}, fault.Newf(fault.NotFound, "Query not found")
		}
		a := prepared.Answer{Index: s.index, Lasts: !s.varies, Sorted: s.sorted, Cluster: "lost"}
		a.Confirmed, a.Stale, a.Lagging = time.Now().Add(-s.lag), s.lag > 0, s.lagging
		a.NeedsFailover = s.failover && ask.NoFailover && list == ""
		if s.failover && !ask.NoFailover && list == "" {
			a.Datacenter, a.Reasons = "dc2", []steer.Reason{{Current: true}, {Datacenter: "dc2", Current: true}}
		}
		for _, n := range strings.Fields(list) {
			a.Instances = append(a.Instances, &catalog.Instance{Node: &catalog.Node{Name: n}, Service: &catalog.Service{}})
		}
		return a, nil
	}
}

// bubble runs a test with fake time. The function ask returns the nodes of a result, with the
// prefix "stale " if it is stale.
func bubble(t *testing.T, cfg prepared.Config, test func(t *testing.T, s *servers, ask func(string) string)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		c := prepared.New(cfg, s.fetch)
		test(t, s, func(name string) string {
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			defer cancel()
			res, err := c.Execute(ctx, authdns.PreparedQuery{Name: name})
			if err != nil {
				return string(fault.Of(err))
			}
			out := ""
			if res.Stale {
				out = "stale "
			}
			var nodes []string
			for _, i := range res.Instances {
				nodes = append(nodes, i.Node.Name)
			}
			return out + strings.Join(nodes, " ")
		})
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if s.waiting != 0 {
			t.Errorf("%d calls are still waiting after Close", s.waiting)
		}
	})
}

func want(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestFollowed(t *testing.T) {
	bubble(t, prepared.DefaultConfig(), func(t *testing.T, s *servers, ask func(string) string) {
		s.nodes["web"] = "a"
		want(t, "first", ask("web"), "a")
		synctest.Wait()
		calls := s.calls
		for range 100 {
			want(t, "from memory", ask("web"), "a")
		}
		if s.calls != calls {
			t.Errorf("%d calls for a watched result", s.calls-calls)
		}
		s.set(func() { s.nodes["web"] = "b" })
		synctest.Wait()
		want(t, "after a change", ask("web"), "b")
		time.Sleep(2 * hold) // the blocking query times out without a change
		want(t, "after a while", ask("web"), "b")
		s.set(func() { s.nodes["web"] = "" })
		synctest.Wait()
		want(t, "without instances", ask("web"), "")
		s.set(func() { delete(s.nodes, "web") })
		want(t, "deleted", ask("web"), "not found")
	})
}

func TestIdle(t *testing.T) {
	cfg := prepared.DefaultConfig()
	bubble(t, cfg, func(t *testing.T, s *servers, ask func(string) string) {
		s.nodes["web"] = "a"
		want(t, "first", ask("web"), "a")
		time.Sleep(cfg.Idle + 2*hold)
		synctest.Wait()
		if s.waiting != 0 {
			t.Error("an unused result is still watched")
		}
		s.set(func() { s.nodes["web"] = "b" })
		want(t, "asked for again", ask("web"), "b")
	})
}

func TestStale(t *testing.T) {
	for name, fail := range map[string]func(*servers){
		"down":   func(s *servers) { s.down = true },
		"frozen": func(s *servers) { s.frozen = true },
	} {
		for _, varies := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s varies=%v", name, varies), func(t *testing.T) {
				bubble(t, prepared.DefaultConfig(), func(t *testing.T, s *servers, ask func(string) string) {
					s.nodes["web"], s.varies = "a", varies
					want(t, "first", ask("web"), "a")
					synctest.Wait()
					s.set(func() { fail(s) })
					synctest.Wait()
					if !varies && name == "frozen" {
						return // the blocking call only ends by its own timeout
					}
					start := time.Now()
					want(t, "no server", ask("web"), "stale a")
					if took := time.Since(start); took > prepared.DefaultConfig().FetchTimeout {
						t.Errorf("the old answer took %v", took)
					}
					start = time.Now()
					want(t, "again", ask("web"), "stale a")
					if took := time.Since(start); took != 0 {
						t.Errorf("right after a failure it took %v", took)
					}
					want(t, "never asked for", ask("other"), "unavailable")
					s.set(func() { s.down, s.frozen, s.nodes["web"] = false, false, "b" })
					time.Sleep(prepared.DefaultConfig().RetryAfter)
					want(t, "back", ask("web"), "b")
				})
			})
		}
	}
}

// TestLaggingServerDeniesNothing checks that the empty result of a server with older data does not replace instances (R1).
func TestLaggingServerDeniesNothing(t *testing.T) {
	for _, varies := range []bool{false, true} {
		for _, failover := range []bool{false, true} {
			bubble(t, prepared.DefaultConfig(), func(t *testing.T, s *servers, ask func(string) string) {
				s.set(func() { s.nodes["q"], s.varies, s.failover, s.index = "a", varies, failover, 10 })
				want(t, "at first", ask("q"), "a")
				s.set(func() { s.nodes["q"], s.lag, s.index = "", time.Hour, 5 })
				time.Sleep(hold + time.Second)
				want(t, "from a server with older data", ask("q"), "stale a")
				s.set(func() { s.index = 20 })
				time.Sleep(time.Second)
				want(t, "from a server with newer data", ask("q"), "stale ")
			})
		}
	}
}

// TestEmptyResultStays checks that a lagging server does not bring back the instances of a result that has become empty.
func TestEmptyResultStays(t *testing.T) {
	for _, varies := range []bool{false, true} {
		bubble(t, prepared.DefaultConfig(), func(t *testing.T, s *servers, ask func(string) string) {
			s.set(func() { s.nodes["q"], s.varies = "a", varies })
			want(t, "at first", ask("q"), "a")
			s.set(func() { s.nodes["q"] = "" })
			time.Sleep(time.Second)
			want(t, "empty", ask("q"), "")
			s.set(func() { s.nodes["q"], s.lag = "a", 10*time.Second })
			want(t, "from a lagging server", ask("q"), "stale ")
			s.set(func() { s.nodes["q"], s.lag = "b", 0 })
			want(t, "from a current server", ask("q"), "b")
			s.set(func() { delete(s.nodes, "q") })
			time.Sleep(time.Second)
			ask("q")
			s.set(func() { s.nodes["q"], s.lag = "b", 10*time.Second })
			want(t, "from a server that has missed the deletion", ask("q"), "stale ")
			s.set(func() { s.lagging = true })
			want(t, "from one that has only the changes before the deletion", ask("q"), "stale ")
		})
	}
}

// TestRefused tests that cached results are not used when the ACL token is refused.
func TestRefused(t *testing.T) {
	for _, varies := range []bool{false, true} {
		bubble(t, prepared.DefaultConfig(), func(t *testing.T, s *servers, ask func(string) string) {
			s.nodes["web"], s.varies = "a", varies
			want(t, "first", ask("web"), "a")
			synctest.Wait()
			s.set(func() { s.refused = true })
			synctest.Wait()
			want(t, "refused", ask("web"), "unavailable")
			s.set(func() { s.refused, s.down = false, true })
			want(t, "no server", ask("web"), "unavailable")
		})
	}
}

// TestAwaitsRestore tests that results stay while a new cluster lacks their query or token.
func TestAwaitsRestore(t *testing.T) {
	var restored atomic.Bool
	cfg := prepared.DefaultConfig()
	cfg.AwaitsRestore = func(cluster string) bool { return cluster == "lost" && !restored.Load() }
	bubble(t, cfg, func(t *testing.T, s *servers, ask func(string) string) {
		s.nodes["web"] = "a"
		want(t, "first", ask("web"), "a")
		for _, refused := range []bool{true, false} {
			s.set(func() { s.refused, s.nodes = refused, nil })
			time.Sleep(cfg.RetryAfter)
			want(t, "empty cluster", ask("web"), "stale a")
		}
		restored.Store(true)
		time.Sleep(cfg.RetryAfter)
		want(t, "restored without it", ask("web"), string(fault.NotFound))
	})
}

// TestForget tests that Forget drops cached results and those that are being fetched.
func TestForget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		s.nodes["web"] = "a"
		c := prepared.New(prepared.DefaultConfig(), s.fetch)
		ask := func() error {
			_, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "web"})
			return err
		}
		for _, during := range []bool{false, true} {
			s.set(func() { s.down, s.frozen = false, during })
			done := make(chan error, 1)
			go func() { done <- ask() }()
			synctest.Wait()
			if during {
				c.Forget("")
				s.set(func() { s.frozen = false })
			}
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			if !during {
				c.Forget("")
			}
			s.set(func() { s.down = true })
			if err := ask(); fault.Of(err) != fault.Unavailable {
				t.Errorf("during a fetch %v: a forgotten result is returned: %v", during, err)
			}
			synctest.Wait()
			time.Sleep(prepared.DefaultConfig().RetryAfter)
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestVaries(t *testing.T) {
	bubble(t, prepared.DefaultConfig(), func(t *testing.T, s *servers, ask func(string) string) {
		s.nodes["web"], s.varies = "a", true
		want(t, "first", ask("web"), "a")
		s.nodes["web"] = "b"
		want(t, "each is executed", ask("web"), "b")
	})
}

// TestOrder tests that results from the cache are shuffled unless they are sorted.
func TestOrder(t *testing.T) {
	for _, sorted := range []bool{false, true} {
		bubble(t, prepared.DefaultConfig(), func(t *testing.T, s *servers, ask func(string) string) {
			s.nodes["web"], s.sorted = "a b c", sorted
			seen := map[string]bool{}
			for range 200 {
				seen[ask("web")] = true
			}
			if sorted != (len(seen) == 1) {
				t.Errorf("sorted %v: %d orders", sorted, len(seen))
			}
		})
	}
}

// TestBounds tests the limits for names, instances and watched results.
func TestBounds(t *testing.T) {
	cfg := prepared.DefaultConfig()
	cfg.Names, cfg.Instances, cfg.Watched = 3, 10, 2
	bubble(t, cfg, func(t *testing.T, s *servers, ask func(string) string) {
		for i := range 20 {
			s.nodes[fmt.Sprint(i)] = "x"
		}
		s.nodes["large"] = strings.Repeat("x ", 9)
		s.nodes["none"] = ""
		for i := range 20 {
			want(t, "each", ask(fmt.Sprint(i)), "x")
		}
		synctest.Wait()
		if s.waiting > cfg.Watched {
			t.Errorf("%d results are watched", s.waiting)
		}
		ask("none")
		ask("nope")
		s.set(func() { s.down = true })
		synctest.Wait()
		for name, w := range map[string]string{"19": "stale x", "18": "stale x", "17": "stale x", "16": "unavailable", "none": "unavailable"} {
			want(t, name, ask(name), w)
		}
		s.set(func() { s.down = false })
		time.Sleep(cfg.RetryAfter)
		want(t, "a large one", ask("large"), strings.TrimSpace(s.nodes["large"]))
		ask("0")
		ask("1")
		s.set(func() { s.down = true })
		synctest.Wait()
		want(t, "the large one made room", ask("large"), "unavailable")
	})
}

func TestErrors(t *testing.T) {
	c := prepared.New(prepared.DefaultConfig(), func(context.Context, authdns.PreparedQuery, uint64) (prepared.Answer, error) {
		return prepared.Answer{}, errors.New("of no kind")
	})
	if _, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "x"}); err == nil || err.Error() != "of no kind" {
		t.Error(err)
	}
	for range 2 {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestResultGrowsTooLarge checks that a refusal for size does not count as an outage, in which removed instances would stay.
func TestResultGrowsTooLarge(t *testing.T) {
	for _, varies := range []bool{false, true} { // a watch or a DNS query gets the refusal
		bubble(t, prepared.DefaultConfig(), func(t *testing.T, s *servers, ask func(string) string) {
			s.nodes["web"], s.varies = "a", varies
			want(t, "first", ask("web"), "a")
			s.set(func() { s.nodes["web"], s.tooLarge = "b", true })
			time.Sleep(100 * time.Millisecond)
			want(t, "too large", ask("web"), string(fault.Invalid))
			calls := s.calls
			want(t, "again", ask("web"), string(fault.Invalid))
			if s.calls != calls {
				t.Error("the query was executed again at once")
			}
			s.set(func() { s.tooLarge = false })
			time.Sleep(time.Second)
			want(t, "smaller", ask("web"), "b")
		})
	}
}
