package recurse

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// TestLifetime tests how long replies are cached.
func TestLifetime(t *testing.T) {
	soa := "example.com. 60 IN SOA ns.example.com. h.example.com. 1 2 3 4 50"
	for _, tt := range []struct {
		name    string
		rcode   int
		qtype   uint16
		records []string
		want    time.Duration
	}{
		{"positive", 0, dns.TypeA, []string{anA}, 300 * time.Second},
		{"the least counts", 0, dns.TypeA, []string{"x.example.com. 20 IN CNAME y.example.com.", "y.example.com. 300 IN A 192.0.2.1"}, 20 * time.Second},
		{"at most a day", 0, dns.TypeA, []string{"x.example.com. 2000000 IN A 192.0.2.1"}, 24 * time.Hour},
		{"0", 0, dns.TypeA, []string{"x.example.com. 0 IN A 192.0.2.1"}, 0},
		{"too large is 0", 0, dns.TypeA, []string{"x.example.com. 3000000000 IN A 192.0.2.1"}, 0},
		{"any", 0, dns.TypeANY, []string{anA}, 300 * time.Second},
		{"NXDOMAIN", dns.RcodeNameError, dns.TypeA, []string{soa}, 50 * time.Second},
		{"NODATA", 0, dns.TypeA, []string{soa}, 50 * time.Second},
		{"NODATA behind an alias", 0, dns.TypeA, []string{"x.example.com. 20 IN CNAME y.example.com.", soa}, 20 * time.Second},
		{"negative without SOA", dns.RcodeNameError, dns.TypeA, nil, 0},
		{"an alias alone", 0, dns.TypeA, []string{"x.example.com. 20 IN CNAME y.example.com."}, 0},
		{"failure", dns.RcodeServerFailure, dns.TypeA, []string{soa}, 0},
		{"negative at most 3 hours", dns.RcodeNameError, dns.TypeA, []string{"example.com. 90000 IN SOA ns. h. 1 2 3 4 90000"}, 3 * time.Hour},
	} {
		q := new(dns.Msg)
		q.SetQuestion("x.example.com.", tt.qtype)
		cfg := DefaultConfig()
		if got := lifetime(replyTo(q, tt.rcode, tt.records...), &cfg); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{servers: map[string]server{one: says(0, anA)}}
		r := newRecursor(t, w, nil, one)
		q := query("x.example.com.", dns.TypeA)
		sent := func(want int, what string) {
			t.Helper()
			if got := len(w.log()); got != want {
				t.Errorf("%s: asked %d times, want %d", what, got, want)
			}
		}
		r.Ask(t.Context(), q)
		time.Sleep(999 * time.Millisecond)
		if got := texts(r.Ask(t.Context(), q)); !slices.Equal(got, []string{anA}) {
			t.Errorf("in the first second: %q", got)
		}
		time.Sleep(100*time.Second + time.Millisecond)
		if got := texts(r.Ask(t.Context(), q)); !slices.Equal(got, []string{"x.example.com. 199 IN A 192.0.2.1"}) {
			t.Errorf("later: %q", got)
		}
		upper := q
		upper.Question.Name, upper.TCP = "X.EXAMPLE.COM.", true
		if got := texts(r.Ask(t.Context(), upper)); !slices.Equal(got, []string{"X.EXAMPLE.COM. 199 IN A 192.0.2.1"}) {
			t.Errorf("other case: %q", got)
		}
		sent(1, "all from the cache")
		for i, change := range []func(*Query){
			func(q *Query) { q.DO = true }, func(q *Query) { q.CD = true },
			func(q *Query) { q.Question.Qtype = dns.TypeAAAA },
			func(q *Query) {
				q.Subnet = &dns.EDNS0_SUBNET{Family: 1, SourceNetmask: 24, Address: netip.MustParseAddr("192.0.2.0").AsSlice()}
			},
			func(q *Query) { q.RD = false },
		} {
			other := q
			change(&other)
			r.Ask(t.Context(), other)
			sent(i+2, fmt.Sprintf("another query, %d", i))
		}
		entries := r.Stats().Entries
		// The reply for the subnet suits all clients, and has replaced the first one.
		if entries != 3 { // A, DO, CD; the reply for AAAA and those without RD are not cached
			t.Errorf("%d entries", entries)
		}
		time.Sleep(300 * time.Second)
		if got := texts(r.Ask(t.Context(), q)); !slices.Equal(got, []string{anA}) {
			t.Errorf("after its lifetime: %q", got)
		}
	})
}

// TestStaleWaitsForHealthyServer tests that a slow server is waited for, unless it has stopped answering.
func TestStaleWaitsForHealthyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dead atomic.Bool
		w := &network{servers: map[string]server{one: func(network string, q *dns.Msg) []*dns.Msg {
			if dead.Load() {
				return nil
			}
			return slowly(700*time.Millisecond)(network, q)
		}}}
		r := newRecursor(t, w, nil, one)
		want := func(when string, stale bool, wait time.Duration) {
			start := time.Now()
			if a := r.Ask(t.Context(), query("x.example.com.", dns.TypeA)); a.Err != nil || a.Stale != stale || since(start) != wait {
				t.Errorf("%s: stale %t after %v, %v; want %t after %v", when, a.Stale, since(start), a.Err, stale, wait)
			}
			time.Sleep(time.Hour)
		}
		want("at first", false, 700*time.Millisecond)
		want("after the expiry", false, 700*time.Millisecond)
		dead.Store(true)
		for range suspectAfter {
			want("before the outage is known", true, 1800*time.Millisecond)
		}
		want("in the outage", true, 500*time.Millisecond)
	})
}

// TestStale tests that expired answers are used, marked as stale and with a TTL of their own,
// while no upstream answers.
func TestStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const soa = "example.com. 60 IN SOA ns. h. 1 2 3 4 60"
		var behaves atomic.Pointer[server]
		is := func(s server) { behaves.Store(&s) }
		w := &network{servers: map[string]server{one: func(network string, q *dns.Msg) []*dns.Msg { return (*behaves.Load())(network, q) }}}
		is(says(0, anA))
		r := newRecursor(t, w, nil, one)
		q := query("x.example.com.", dns.TypeA)
		ask := func() (Answer, time.Duration) {
			start := time.Now()
			a := r.Ask(t.Context(), q)
			return a, since(start)
		}
		ask()
		is(silent)
		time.Sleep(301 * time.Second)
		a, d := ask()
		if got := texts(a); !a.Stale || a.Info != dns.ExtendedErrorCodeStaleAnswer || d != 1800*time.Millisecond ||
			!slices.Equal(got, []string{"x.example.com. 30 IN A 192.0.2.1"}) {
			t.Errorf("got %q, %+v after %v", got, a, d)
		}
		n := len(w.log())
		if a, d := ask(); !a.Stale || d != 0 {
			t.Errorf("after a failure: %+v after %v", a, d)
		}
		time.Sleep(5 * time.Second) // lastUntil the pending query ends
		if len(w.log()) > n+1 {     // it is sent twice
			t.Errorf("asked %q", w.log())
		}
		// SERVFAIL is a failure as well. After that, the upstream works again.
		is(says(dns.RcodeServerFailure))
		time.Sleep(30 * time.Second)
		if a, d := ask(); !a.Stale || d != 0 {
			t.Errorf("after a failure: %+v after %v", a, d)
		}
		is(says(dns.RcodeNameError, soa))
		time.Sleep(30 * time.Second)
		if a, _ := ask(); a.Stale || a.Msg.Rcode != dns.RcodeNameError {
			t.Errorf("got %+v", a)
		}
		// A slow reply refreshes the answer for the next client.
		time.Sleep(61 * time.Second)
		is(func(network string, q *dns.Msg) []*dns.Msg {
			time.Sleep(1900 * time.Millisecond)
			return says(dns.RcodeNameError, soa)(network, q)
		})
		if a, d := ask(); !a.Stale || a.Info != dns.ExtendedErrorCodeStaleNXDOMAINAnswer || d != 1800*time.Millisecond {
			t.Errorf("got %+v after %v", a, d)
		}
		time.Sleep(time.Second)
		if a, d := ask(); a.Stale || d != 0 {
			t.Errorf("got %+v after %v", a, d)
		}
		// Stale answers are removed after MaxStale.
		is(silent)
		time.Sleep(25 * time.Hour)
		if a, _ := ask(); a.Err == nil {
			t.Errorf("got %+v", a)
		}
	})
}

// TestStaleOnce tests that a client's timeout and a reached limit do not count as failures of
// the upstream.
func TestStaleOnce(t *testing.T) {
	for _, busy := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := &network{servers: map[string]server{one: func(network string, q *dns.Msg) []*dns.Msg {
				time.Sleep(200 * time.Millisecond)
				return []*dns.Msg{replyTo(q, 0, anA)}
			}}}
			r := newRecursor(t, w, func(c *Config) { c.Limits.Waiting = 1 }, one)
			q := query("x.example.com.", dns.TypeA)
			r.Ask(t.Context(), q)
			time.Sleep(301 * time.Second)
			ctx, cancel := t.Context(), context.CancelFunc(func() {})
			if !busy {
				ctx, cancel = context.WithTimeout(ctx, 100*time.Millisecond)
			}
			defer cancel()
			var wg sync.WaitGroup
			if busy {
				wg.Go(func() { r.Ask(t.Context(), query("y.example.com.", dns.TypeA)) })
				synctest.Wait()
			}
			if a := r.Ask(ctx, q); !a.Stale {
				t.Errorf("busy %v: %+v", busy, a)
			}
			wg.Wait()
			if a := r.Ask(t.Context(), q); a.Err != nil || a.Stale {
				t.Errorf("busy %v: a working upstream is not used: %+v", busy, a)
			}
		})
	}
}

// TestCacheBounds checks the limits of the cache, and that a flood of names that are asked once spares the popular ones.
func TestCacheBounds(t *testing.T) {
	c := newCache(CacheConfig{CacheSize: 100})
	put := func(i, size int) { c.put(0, &entry{key: fmt.Sprint(i), wire: make([]byte, size)}) }
	for i := range 50 {
		put(i, 10)
		put(i, 20) // replaces the entry
		c.get(fmt.Sprint(i), 0).uses.Add(1)
	}
	for i := range 10_000 {
		put(1000+i, 10)
	}
	for i := range 50 {
		if e := c.get(fmt.Sprint(i), 0); e == nil || len(e.wire) != 20 {
			t.Fatalf("the flood has pushed out the popular name %d", i)
		}
	}
	if n, _ := c.size(); n != 100 || c.get("10999", 0) == nil {
		t.Errorf("%d entries, or not the newest", n)
	}
	for i := range 1000 {
		put(i, 60_000)
		c.get(fmt.Sprint(i), 0).uses.Add(1)
	}
	if n, bytes := c.size(); bytes > minCacheBytes || bytes < minCacheBytes-61_000 {
		t.Errorf("%d entries, %d bytes", n, bytes)
	}
	c.empty(CacheConfig{CacheSize: 100})
	put(1, 10) // has the previous epoch
	if n, bytes := c.size(); n != 0 || bytes != 0 {
		t.Errorf("%d entries, %d bytes in an empty cache", n, bytes)
	}
}

// TestOnWait tests that OnWait is called before the query waits for an upstream, and not for
// cached answers.
func TestOnWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int32
		before := int32(0) // number of calls of OnWait when the upstream answered
		answer := says(0, anA)
		w := &network{servers: map[string]server{one: func(network string, q *dns.Msg) []*dns.Msg {
			time.Sleep(time.Millisecond)
			before = told.Load()
			return answer(network, q)
		}}}
		r := newRecursor(t, w, nil, one)
		q := query("x.example.com.", dns.TypeA)
		q.OnWait = func() { told.Add(1) }
		for range 2 {
			if a := r.Ask(t.Context(), q); a.Msg == nil {
				t.Fatal(a.Err)
			}
		}
		if before != 1 || told.Load() != 1 {
			t.Errorf("OnWait was called %d times before the answer and %d times in total, want 1 and 1", before, told.Load())
		}
	})
}

// TestMaxTTL checks that recursor_max_ttl limits the cache and the TTL that clients get, for positive and negative answers.
func TestMaxTTL(t *testing.T) {
	for rcode, record := range map[int]string{
		dns.RcodeSuccess: anA, dns.RcodeNameError: "example.com. 600 IN SOA ns.example.com. h.example.com. 1 2 3 4 600",
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &network{servers: map[string]server{one: says(rcode, record)}}
			r := newRecursor(t, w, func(c *Config) { c.RandomCase = false }, one) // or NXDOMAIN is asked twice
			ask := func(sent int, ttl uint32) {
				t.Helper()
				m := r.Ask(t.Context(), query("x.example.com.", dns.TypeA)).Msg
				if got := slices.Concat(m.Answer, m.Ns)[0].Header().Ttl; got != ttl || len(w.log()) != sent {
					t.Errorf("%s: TTL %d after %d queries, want %d after %d", record, got, len(w.log()), ttl, sent)
				}
			}
			limit := func(longest time.Duration) {
				cfg := r.settings.Load().cfg
				cfg.MaxTTL = longest
				if err := r.Reload(cfg); err != nil {
					t.Fatal(err)
				}
			}
			r.Ask(t.Context(), query("x.example.com.", dns.TypeA))
			limit(5 * time.Second)
			ask(2, 5)
			time.Sleep(4 * time.Second)
			ask(2, 1)
			time.Sleep(time.Second)
			ask(3, 5)
			limit(0)
			ask(4, 0)
			ask(5, 0)
			if n := r.Stats().Entries; n != 0 {
				t.Errorf("the cache is off and has %d answers", n)
			}
		})
	}
}

// anyName answers each query with a CNAME record if the name begins with "alias", and with an address.
func anyName(_ string, q *dns.Msg) []*dns.Msg {
	time.Sleep(time.Millisecond)
	name := q.Question[0].Name
	if strings.HasPrefix(strings.ToLower(name), "alias") {
		return []*dns.Msg{replyTo(q, 0, name+" 300 IN CNAME edge.CDN.example.", "edge.CDN.example. 300 IN A 192.0.2.1")}
	}
	return []*dns.Msg{replyTo(q, 0, name+" 300 IN A 192.0.2.1")}
}

func TestFlush(t *testing.T) {
	names := strings.Fields(`cdn.example. a.b.cdn.example. xcdn.example. a\.cdn.example. example. alias.example.org. www.example.org.`)
	for flushed, want := range map[string]string{
		"Cdn.Example":   `xcdn.example. a\.cdn.example. example. www.example.org.`,
		"b.cdn.example": `cdn.example. xcdn.example. a\.cdn.example. example. alias.example.org. www.example.org.`,
		"example.":      "www.example.org.",
		".":             "",
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRecursor(t, &network{servers: map[string]server{one: anyName}}, nil, one)
			for _, name := range names {
				r.Ask(t.Context(), query(name, dns.TypeA))
			}
			var wg sync.WaitGroup
			late := query("late.b.cdn.example.", dns.TypeA)
			wg.Go(func() { r.Ask(t.Context(), late) })
			synctest.Wait()
			removed := r.Flush(flushed)
			wg.Wait()
			kept := slices.DeleteFunc(append(slices.Clone(names), late.Question.Name), func(name string) bool {
				return r.cache.get(new(query(name, dns.TypeA)).key(), 0) == nil
			})
			if got := strings.Join(kept, " "); got != want || removed != len(names)-len(kept) {
				t.Errorf("%s: removed %d and kept %s, want %s", flushed, removed, got, want)
			}
			r.Ask(t.Context(), late)
			if r.Ask(t.Context(), late).Cache.State != CacheHit {
				t.Errorf("%s: an answer after the flush was not stored", flushed)
			}
		})
	}
}

// TestCacheUse follows an answer through its life, and checks that another route does not get it.
func TestCacheUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{servers: map[string]server{one: says(0, anA), two: says(dns.RcodeServerFailure)}}
		r := newRecursor(t, w, nil)
		q := query("x.example.com.", dns.TypeA)
		q.Route = Route{Zone: "example.com.", Servers: addresses(one), ID: 1}
		check := func(want CacheUse) {
			t.Helper()
			if a := r.Ask(t.Context(), q); a.Cache != want || a.Server != addresses(one)[0] {
				t.Errorf("got %+v of %v, want %+v", a.Cache, a.Server, want)
			}
			other := q
			other.Route = Route{Zone: "example.com.", Servers: addresses(two), ID: 2}
			if a := r.Ask(t.Context(), other); a.Msg != nil {
				t.Errorf("another route has got %v", a.Msg)
			}
		}
		check(CacheUse{CacheMiss, 0, 300 * time.Second})
		time.Sleep(100 * time.Second)
		check(CacheUse{CacheHit, 100 * time.Second, 200 * time.Second})
		time.Sleep(300 * time.Second)
		q.Route.Servers = addresses(two)
		check(CacheUse{CacheStale, 400 * time.Second, 0})
	})
}

func TestCacheSizeIsReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecursor(t, &network{servers: map[string]server{one: anyName}}, nil, one)
		cfg := r.settings.Load().cfg
		for _, cfg.CacheSize = range []int{3, 0, 7} {
			if err := r.Reload(cfg); err != nil {
				t.Fatal(err)
			}
			for i := range 10 {
				r.Ask(t.Context(), query(fmt.Sprintf("h%d.example.", i), dns.TypeA))
			}
			if n := r.Stats().Entries; n != cfg.CacheSize {
				t.Errorf("%d answers in a cache for %d", n, cfg.CacheSize)
			}
		}
		cfg.CacheSize = -1
		if err := r.Reload(cfg); err == nil || !strings.Contains(err.Error(), "recursor_cache_size") {
			t.Errorf("a negative size: %v", err)
		}
	})
}
