package recurse

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// TestLowerCaseOnly tests a resolver that passes other names on, and finds its own only in lower case.
func TestLowerCaseOnly(t *testing.T) {
	vpn := func(network string, q *dns.Msg) []*dns.Msg {
		if name := q.Question[0].Name; strings.HasSuffix(catalog.Fold(name), ".vpn.test.") && name != catalog.Fold(name) {
			return says(dns.RcodeNameError, longSOA)(network, q)
		}
		return resolves(network, q)
	}
	for random, queries := range map[bool]int{true: 8, false: 6} {
		w := &network{servers: map[string]server{one: vpn}}
		r := newRecursor(t, w, func(c *Config) { c.RandomCase = random }, one)
		r.Ask(t.Context(), query("www.example.com.", dns.TypeA))
		for i := range 5 {
			if a := r.Ask(t.Context(), query(fmt.Sprintf("Laptop%d.vpn.test.", i), dns.TypeA)); a.Msg == nil || len(a.Msg.Answer) != 1 {
				t.Errorf("got %q, %v", texts(a), a.Err)
			}
		}
		if len(w.log()) != queries || (w.warnings(one, "recursor_random_case") == 1) != random {
			t.Errorf("random case %v: %d queries, log %v", random, len(w.log()), w.logs.All())
		}
	}
}

// TestNewNameKeepsRandomCase tests a name that appears between a query and its repetition.
func TestNewNameKeepsRandomCase(t *testing.T) {
	var asked atomic.Bool
	w := &network{servers: map[string]server{one: func(network string, q *dns.Msg) []*dns.Msg {
		if asked.Swap(true) {
			return resolves(network, q)
		}
		return says(dns.RcodeNameError, longSOA)(network, q)
	}}}
	newRecursor(t, w, nil, one).Ask(t.Context(), query("brandnewname.example.com.", dns.TypeA))
	if len(w.log()) != 3 || w.warnings(one, "recursor_random_case") > 0 {
		t.Errorf("%d queries, log %v", len(w.log()), w.logs.All())
	}
}

// TestRechecksAreFew tests that a server that handles case is rarely asked twice for a missing name.
func TestRechecksAreFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{servers: map[string]server{one: func(network string, q *dns.Msg) []*dns.Msg {
			if catalog.Fold(q.Question[0].Name) == "www.example.com." {
				return resolves(network, q)
			}
			return says(dns.RcodeNameError, longSOA)(network, q)
		}}}
		r := newRecursor(t, w, nil, one)
		r.Ask(t.Context(), query("www.example.com.", dns.TypeA))
		for domain, extra := range map[string]int{"example.com.": 0, "example.net.": recheckBurst} {
			before := len(w.log())
			for i := range 200 {
				r.Ask(t.Context(), query(fmt.Sprintf("missing%d.%s", i, domain), dns.TypeA))
			}
			if got := len(w.log()) - before; got != 200+extra {
				t.Errorf("%s: %d queries", domain, got)
			}
		}
	})
}

// TestProvenDomainsStay tests that domains do not displace each other while there is room for all.
func TestProvenDomainsStay(t *testing.T) {
	w := &network{servers: map[string]server{one: func(network string, q *dns.Msg) []*dns.Msg {
		if strings.HasPrefix(catalog.Fold(q.Question[0].Name), "www.") {
			return resolves(network, q)
		}
		return says(dns.RcodeNameError, longSOA)(network, q)
	}}}
	r := newRecursor(t, w, nil, one)
	const domains = len(caseSupport{}.proven)
	for _, host := range []string{"Www", "Missing"} {
		for i := range domains {
			r.Ask(t.Context(), query(fmt.Sprintf("%s.example%d.com.", host, i), dns.TypeA))
		}
	}
	if got := len(w.log()); got != 2*domains {
		t.Errorf("%d queries for %d names", got, 2*domains)
	}
}

// TestFoldedRepliesWithoutTCP tests a server that replies in lower case, and whose TCP port is filtered.
func TestFoldedRepliesWithoutTCP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{servers: map[string]server{one: func(network string, q *dns.Msg) []*dns.Msg {
			m := resolves(network, q)
			m[0].Question[0].Name = catalog.Fold(q.Question[0].Name)
			return m
		}}}
		w.refuse = func(ctx context.Context, network string) error {
			if network == "tcp" {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		r := newRecursor(t, w, nil, one)
		start := time.Now()
		for i := range 10 {
			if a := r.Ask(t.Context(), query(fmt.Sprintf("n%d.example.com.", i), dns.TypeA)); a.Err != nil || since(start) != DefaultTimeout/4 {
				t.Fatalf("query %d: %v after %v", i, a.Err, since(start))
			}
		}
	})
}
