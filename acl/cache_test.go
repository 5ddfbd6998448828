package acl

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
)

// machines returns servers that know n tokens, named by number, each with rules of its own.
func machines(n int) *servers {
	s := &servers{rules: map[string]string{}}
	for i := range n {
		s.rules[strconv.Itoa(i)] = fmt.Sprintf(`node "machine-%d" { policy = "write" } service_prefix "" { policy = "read" } %s`, i, readsNodes)
	}
	return s
}

func TestCacheKeepsTokensInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := machines(1000)
		r := resolver(t, s, ResolverConfig{TTL: time.Hour, CacheBytes: 1 << 20})
		for i := range 1000 {
			may(t, r, strconv.Itoa(i))
			may(t, r, strconv.Itoa(i%50))
		}
		s.set(func() { s.err = fault.Newf(fault.Unavailable, "no server") })
		for i := range 50 {
			want(t, "a token in use, in an outage", may(t, r, strconv.Itoa(i)), "yes")
		}
		who, err := r.Principal(t.Context(), "50")
		if err == nil {
			err = who.Need(Node, "n", Read)
		}
		if !DeniedByDownPolicy(err) || !strings.Contains(err.Error(), "limit of 1 MiB") {
			t.Errorf("a token that was used once: %v, want a denial that names the limit", err)
		}
	})
}

// TestCacheCost compares the estimate with the heap.
func TestCacheCost(t *testing.T) {
	var large strings.Builder
	for i := range 200 {
		fmt.Fprintf(&large, "service \"service-%d\" { policy = \"read\" }\n", i)
	}
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	const n = 300
	for name, rules := range map[string]func(secret string) string{
		"small rules": func(secret string) string {
			return fmt.Sprintf("node %q { policy = \"write\" } %s", secret, readsNodes)
		},
		"large rules":  func(secret string) string { return fmt.Sprintf("node %q { policy = \"write\" } %s", secret, &large) },
		"shared rules": func(string) string { return strings.Clone(large.String()) },
	} {
		r, err := NewResolver(ResolverConfig{TTL: time.Hour}, func(_ context.Context, secret string) (*Resolution, error) {
			return &Resolution{Accessor: secret, Policies: []*Policy{{ID: "p", Rules: rules(secret)}}}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		before := heap()
		for i := range n {
			may(t, r, fmt.Sprintf("%036d", i))
		}
		used := heap() - before
		t.Logf("%s: a token takes %d bytes, and costs %d", name, used/n, r.tokens.Size()/n)
		if cost := r.tokens.Size(); cost < used*3/4 || cost > used*4 {
			t.Errorf("%s: %d tokens cost %d bytes, and take %d", name, n, cost, used)
		}
		_ = r.Close() // never fails
	}
}

// TestRecheck checks that a pass never waits, and that Changed announces each result that the next pass must apply.
func TestRecheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, ttl = 2000, 30 * time.Second
		s := machines(n)
		r := resolver(t, s, ResolverConfig{TTL: ttl, DownPolicy: DownDeny})
		s.slow = 100 * time.Millisecond
		// pass runs after d, and counts the tokens by their result.
		pass := func(d time.Duration, changed bool, results string) {
			t.Helper()
			fired := r.Changed()
			time.Sleep(d)
			began, got := time.Now(), map[string]int{}
			for i := range n {
				switch who, err := r.Principal(Rechecking(t.Context()), strconv.Itoa(i)); {
				case errors.Is(err, ErrPending):
					got["pending"]++
				case err != nil:
					got["unknown"]++
				default:
					got[strconv.FormatBool(who.Allowed(Node, "n", Read))]++
				}
			}
			want(t, "the results of a pass", fmt.Sprint(got), results)
			if time.Since(began) > 0 || (fired != r.Changed()) != changed {
				t.Fatalf("the pass took %v, and Changed has fired before: %t; want no time and %t", time.Since(began), fired != r.Changed(), changed)
			}
		}
		pass(0, false, "map[pending:2000]")
		pass(4*time.Second, true, "map[true:2000]")
		pass(ttl/2, false, "map[true:2000]")
		pass(4*time.Second, false, "map[true:2000]")
		s.set(func() { delete(s.rules, "1999"); s.rules["1998"] = "" })
		pass(ttl/2, false, "map[true:2000]")
		pass(4*time.Second, true, "map[false:1 true:1998 unknown:1]")
		s.set(func() { s.err = fault.Newf(fault.Unavailable, "no server") })
		pass(2*ttl, false, "map[pending:1999 unknown:1]")
		pass(time.Second, true, "map[false:1999 unknown:1]")
	})
}

func TestTooLargeTokenLosesItsRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{}
		r := resolver(t, s, ResolverConfig{TTL: time.Second})
		want(t, "a small token", may(t, r, "t"), "yes")
		s.set(func() { s.err = fault.Because(fault.TooLarge, fault.Newf(fault.Invalid, "the limit")) })
		time.Sleep(time.Second)
		if _, err := r.Principal(t.Context(), "t"); !errors.Is(err, fault.Denied) || !strings.Contains(err.Error(), "the limit") {
			t.Errorf("a token that has outgrown a reply: %v, want a denial that names the limit", err)
		}
	})
}
