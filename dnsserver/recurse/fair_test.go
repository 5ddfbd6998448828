package recurse

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

func slowly(d time.Duration) server {
	return func(network string, q *dns.Msg) []*dns.Msg {
		time.Sleep(d)
		return resolves(network, q)
	}
}

func from(client string, q Query) Query {
	q.Client = netip.MustParseAddr(client)
	return q
}

// burst asks for n names of one domain at once, and returns how many were refused.
func burst(t *testing.T, r *Recursor, n int) int {
	var busy atomic.Int32
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			a := r.Ask(t.Context(), from("127.0.0.1", query(fmt.Sprintf("n%d.example.com.", i), dns.TypeA)))
			if errors.Is(a.Err, ErrBusy) {
				busy.Add(1)
			} else if a.Err != nil {
				t.Error(a.Err)
			}
		})
	}
	wg.Wait()
	return int(busy.Load())
}

// TestBurst tests that thousands of lookups at once get their answers from a recursor that takes 300 ms.
func TestBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecursor(t, &network{servers: map[string]server{one: slowly(300 * time.Millisecond)}}, nil, one)
		start := time.Now()
		if busy := burst(t, r, 2000); busy != 0 || since(start) != 600*time.Millisecond {
			t.Errorf("%d refused, %v", busy, since(start))
		}
	})
}

// TestUsualDelayKeepsItsPlace tests that no lookup gives way at a server that is always slow. The new queries are refused instead.
func TestUsualDelayKeepsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 900 * time.Millisecond
		w := &network{servers: map[string]server{one: slowly(delay)}}
		r := newRecursor(t, w, func(c *Config) { c.Shares.PerDomain = 10 }, one)
		r.Ask(t.Context(), query("first.example.com.", dns.TypeA))
		start := time.Now()
		if busy := burst(t, r, 30); busy != 20 || since(start) != delay || r.Stats().Busy != 20 {
			t.Errorf("%d refused, %d counted, %v", busy, r.Stats().Busy, since(start))
		}
		if w.warnings("recursor_max_queries_per_domain", "example.com.", "127.0.0.1") != 1 {
			t.Errorf("log %v", w.logs.All())
		}
	})
}

// TestFloods tests that a flood of silent names takes no healthy name with it. The limits are a hundredth of the default ones.
func TestFloods(t *testing.T) {
	named := func(format string) func(int) Query {
		return func(i int) Query { return query(fmt.Sprintf(format, i), dns.TypeA) }
	}
	inZone := func(i int) Query { return routed(fmt.Sprint("silent", i), two) }
	oneName := func(int) Query { return query("www.silent.com.", dns.TypeA) }
	for _, tt := range []struct {
		name    string
		flood   func(int) Query
		rate    time.Duration // per second
		client  string        // of the healthy names
		longest time.Duration
	}{
		{"one domain", named("n%d.silent.com."), 200, "127.0.0.1", 0},
		{"one name", oneName, 200, "127.0.0.1", 0},
		{"one network", named("silent%d.1.1.10.in-addr.arpa."), 200, "127.0.0.1", 0},
		{"one zone", inZone, 200, "127.0.0.1", 0},
		{"many domains", named("www.silent%d.com."), 40, "127.0.0.1", 0},
		{"many domains, another client", named("www.silent%d.com."), 200, "127.0.0.2", 0},
		{"the same domain, another client", named("silent%d.example.com."), 200, "127.0.0.2", leastPatience},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &network{servers: map[string]server{one: resolves, two: silent}}
				r := newRecursor(t, w, func(c *Config) { c.Shares = Shares{50, 25, 20, 10} }, one)
				var wg sync.WaitGroup
				for i := range int(10 * tt.rate) {
					if i%20 == 0 {
						wg.Go(func() {
							start := time.Now()
							if a := r.Ask(t.Context(), from(tt.client, named("n%d.example.com.")(i))); a.Err != nil || since(start) > tt.longest {
								t.Errorf("healthy name %d: %v after %v", i, a.Err, since(start))
							}
						})
					}
					wg.Go(func() { r.Ask(t.Context(), from("127.0.0.1", tt.flood(i))) })
					time.Sleep(time.Second / tt.rate)
					if n := r.waiting.Load(); n > 55 {
						t.Fatalf("%d queries wait", n)
					}
				}
				wg.Wait()
				if len(r.admission.groups) != 0 || w.warnings("recursor_max_queries") != 1 || w.warnings(one) != 0 {
					t.Errorf("groups %v, log %v", r.admission.groups, w.logs.All())
				}
			})
		})
	}
}

func TestDomainOf(t *testing.T) {
	for _, tt := range []struct{ name, zone, want string }{
		{"a.b.Example.com.", "", "example.com."}, {"a.example.co.uk.", "", "example.co.uk."}, {"a.b.corp.internal.", "", "corp.internal."},
		{"com.", "", "com."}, {".", "", "."}, {`a\.b.`, "", `a\.b.`},
		{"4.3.2.10.in-addr.arpa.", "", "2.10.in-addr.arpa."}, {"1.0.0.8.b.d.0.1.0.0.2.ip6.arpa.", "", "8.b.d.0.1.0.0.2.ip6.arpa."},
		{"a.b.ad.example.com.", "ad.example.com.", "b.ad.example.com."}, {"ad.example.com.", "ad.example.com.", "ad.example.com."},
		{"a.example.com.", ".", "example.com."},
	} {
		if got := domainOf(tt.name, tt.zone); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

func TestFewOpenFiles(t *testing.T) {
	shares := DefaultConfig().Shares
	if got := shares.within(1024 / fileParts); got != [...]int{51, 102, 128, 256} {
		t.Errorf("got %v", got)
	}
}
