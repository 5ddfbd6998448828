package recurse

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/upstream"
)

// routed returns a query for a name in the forwarded zone example.com.
func routed(label string, servers ...string) Query {
	q := query(label+".example.com.", dns.TypeA)
	q.Route = Route{Zone: "example.com.", Servers: addresses(servers...), ID: 1}
	return q
}

func TestRouteKeepsItsOrder(t *testing.T) {
	w := &network{servers: map[string]server{one: says(0), two: says(0), three: says(0)}}
	r := newRecursor(t, w, func(c *Config) { c.Strategy = Random }, one)
	for i := range 50 {
		q := routed(fmt.Sprint("n", i), three, two)
		if res, _ := r.wait(t.Context(), r.settings.Load(), q.key(), &q, false); res.err != nil || res.Server.String() != three {
			t.Fatalf("answered by %s: %v", res.Server, res.err)
		}
	}
	if got := slices.Compact(w.log()); !slices.Equal(got, []string{three + " udp"}) {
		t.Errorf("asked %q", got)
	}
}

func TestRouteWithoutServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const self = ownAddr + ":53"
		w := &network{servers: map[string]server{one: says(0, anA), two: says(0, anA), self: silent}}
		r := newRecursor(t, w, nil, one)
		r.Listening([]netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:53")})
		start := time.Now()
		for _, q := range []Query{routed("a"), routed("b", self), routed("c", "127.0.0.1", self)} {
			if a := r.Ask(t.Context(), q); a.Err == nil || !strings.Contains(a.Err.Error(), "example.com.") {
				t.Errorf("Ask with route %v = %+v, want an error that names example.com.", q.Route, a)
			}
		}
		if a := r.Ask(t.Context(), routed("x", self, two)); !slices.Equal(texts(a), []string{anA}) {
			t.Errorf("with a second server: %+v", a)
		}
		if got := w.log(); !slices.Equal(got, []string{two + " udp"}) || since(start) != 0 {
			t.Errorf("asked %q in %v", got, since(start))
		}
		if n := w.warnings("own DNS address", "example.com."); n != 1 {
			t.Errorf("%d warnings", n)
		}
	})
}

// TestRouteSharesHealth tests that what one route learns about a server holds for the others.
func TestRouteSharesHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{servers: map[string]server{one: silent, two: says(0, anA)}}
		r := newRecursor(t, w, nil, one, two)
		for i := range suspectAfter + 1 {
			r.Ask(t.Context(), routed(fmt.Sprint("n", i), one, two))
		}
		synctest.Wait()
		start := time.Now()
		for _, q := range []Query{routed("x", one, two), query("x.example.com.", dns.TypeA)} {
			if a := r.Ask(t.Context(), q); a.Err != nil || since(start) != 0 {
				t.Errorf("%v after %v", a.Err, since(start))
			}
		}
	})
}

func TestStateIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{servers: map[string]server{one: says(0), two: silent}}
		r := newRecursor(t, w, nil, one)
		for i := range maxRemotes + 10 {
			r.remotes.get(upstream.At(netip.AddrPortFrom(netip.MustParseAddr("10.9.9.9"), uint16(i+1))), time.Now())
		}
		if n := len(r.remotes.byAddr); n != maxRemotes || r.remotes.find(addresses(one)[0]) == nil {
			t.Errorf("%d servers", n)
		}
		for i := range suspectAfter {
			r.Ask(t.Context(), routed(fmt.Sprint("n", i), two))
		}
		time.Sleep(forgetAfter + 2*time.Minute)
		probes := len(w.log())
		time.Sleep(time.Minute)
		if r.remotes.find(addresses(one)[0]) == nil || len(r.remotes.byAddr) != 1 || len(w.log()) != probes {
			t.Errorf("%d servers and %d more probes after a long pause", len(r.remotes.byAddr), len(w.log())-probes)
		}
	})
}

func TestLoopNamesTheZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r *Recursor
		w := &network{}
		w.servers = map[string]server{two: func(_ string, m *dns.Msg) []*dns.Msg {
			back := routed("a", two)
			back.Question = m.Question[0]
			r.Ask(t.Context(), back)
			return []*dns.Msg{replyTo(m, dns.RcodeServerFailure)}
		}}
		r = newRecursor(t, w, nil, one)
		r.Ask(t.Context(), routed("looped", two))
		if w.warnings("back to it", "zone:example.com.", two) != 1 || w.warnings("back to it", one) != 0 {
			t.Errorf("the log has %v", w.logs.All())
		}
	})
}
