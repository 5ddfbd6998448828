package recurse

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

const longSOA = "example.com. 86400 IN SOA ns.example.com. h.example.com. 1 2 3 4 86400"

// resolves is a resolver that is silent about names with "silent" in them, and has an address for all others.
func resolves(_ string, q *dns.Msg) []*dns.Msg {
	name := q.Question[0].Name
	if strings.Contains(catalog.Fold(name), "silent") {
		return nil
	}
	m := replyTo(q, 0)
	m.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 300}, A: []byte{192, 0, 2, 1}}}
	return []*dns.Msg{m}
}

// TestBrokenDomainsDemoteNobody tests that a healthy first recursor keeps its place, also if it has no way to the root.
func TestBrokenDomainsDemoteNobody(t *testing.T) {
	offline := func(network string, q *dns.Msg) []*dns.Msg {
		if q.Question[0].Name == "." {
			return nil
		}
		return resolves(network, q)
	}
	for _, first := range []server{resolves, offline} {
		synctest.Test(t, func(t *testing.T) {
			w := &network{servers: map[string]server{one: first, two: says(dns.RcodeNameError, longSOA)}}
			r := newRecursor(t, w, nil, one, two)
			r.Ask(t.Context(), query("git.example.com.", dns.TypeA))
			for i := range 10 {
				r.Ask(t.Context(), query(fmt.Sprintf("www.silent%d.com.", i), dns.TypeA))
			}
			if a := r.Ask(t.Context(), query("x.example.com.", dns.TypeA)); !slices.Equal(texts(a), []string{anA}) || w.warnings() != 0 {
				t.Errorf("got %q and %d warnings", texts(a), w.warnings())
			}
		})
	}
}

func TestSubstituteDeniesBriefly(t *testing.T) {
	for _, rcode := range []int{dns.RcodeNameError, dns.RcodeSuccess} {
		synctest.Test(t, func(t *testing.T) {
			var back atomic.Bool
			w := &network{servers: map[string]server{two: says(rcode, longSOA), one: func(network string, q *dns.Msg) []*dns.Msg {
				if !back.Load() {
					return nil
				}
				time.Sleep(900 * time.Millisecond) // longer than a query with a stale answer waits
				return resolves(network, q)
			}}}
			r := newRecursor(t, w, nil, one, two)
			q := query("x.example.com.", dns.TypeA)
			if a := r.Ask(t.Context(), q); a.Msg == nil || a.Msg.Rcode != rcode || a.Msg.Ns[0].Header().Ttl != wireTTL(substituteTTL) {
				t.Fatalf("got %q, %v", texts(a), a.Err)
			}
			back.Store(true)
			time.Sleep(substituteTTL)
			if a := r.Ask(t.Context(), q); !slices.Equal(texts(a), []string{anA}) {
				t.Errorf("got %q, %v", texts(a), a.Err)
			}
		})
	}
}

// babbler answers everything with bytes that are not DNS.
func babbler(wg *sync.WaitGroup) func(context.Context, string, string) (net.Conn, error) {
	return func(context.Context, string, string) (net.Conn, error) {
		mine, theirs := net.Pipe()
		wg.Go(func() {
			defer theirs.Close()
			for buf := make([]byte, 512); ; _, _ = theirs.Write([]byte("SSH-2.0-OpenSSH")) {
				if _, err := theirs.Read(buf); err != nil {
					return
				}
			}
		})
		return mine, nil
	}
}

// TestFaultsAreLoggedOnce tests that the log names a recursor that is dead or answers garbage.
func TestFaultsAreLoggedOnce(t *testing.T) {
	for cause, prepare := range map[string]func(*network){
		"does not answer":           func(w *network) { w.servers[one] = silent },
		"connection refused":        func(*network) {},
		"no reply to the DNS query": func(w *network) { w.streams = babbler(&w.wg) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &network{servers: map[string]server{two: resolves}}
			prepare(w)
			r := newRecursor(t, w, nil, one, two)
			for i := range 150 {
				if a := r.Ask(t.Context(), query(fmt.Sprintf("n%d.example.com.", i), dns.TypeA)); a.Err != nil {
					t.Fatal(a.Err)
				}
				time.Sleep(time.Second)
			}
			if w.warnings(one, cause) != 1 || w.warnings() != 1 {
				t.Errorf("%s: log %v", cause, w.logs.All())
			}
		})
	}
}

// TestProbeRepeatsOnlyRoutedNames has a recursor that refuses the root, so its probe succeeds only with a client's question.
func TestProbeRepeatsOnlyRoutedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		offline := func(network string, q *dns.Msg) []*dns.Msg {
			if q.Question[0].Name == "." {
				return says(dns.RcodeRefused)(network, q)
			}
			return resolves(network, q)
		}
		r := newRecursor(t, &network{servers: map[string]server{one: offline}}, nil, one)
		r.Ask(t.Context(), Query{Question: dns.Question{Name: "nas.home.arpa.", Qtype: dns.TypeA, Qclass: dns.ClassINET}, RD: true})
		for _, want := range []bool{true, false} {
			r.deps.StillRouted = func(dns.Question, string) bool { return want }
			if repeated := must(r.Probe(t.Context(), nil))[0].ProbeError == ""; repeated != want {
				t.Errorf("the probe has repeated the question: %t, want %t", repeated, want)
			}
		}
	})
}
