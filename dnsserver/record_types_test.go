package dnsserver

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/transfer"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/test/harness"
)

// TestPathsAgreeOnRecordTypes asks a service for every type of record. The steering, the fast path and zone transfers must know each
// type that the slow path answers. If a new type needs metadata, add that to the instances here.
func TestPathsAgreeOnRecordTypes(t *testing.T) {
	changes := []changefeed.Change{{
		Op: changefeed.ResolverSet, Resolver: &catalog.Resolver{Service: "steered", Policy: &catalog.Policy{Own: true, Weighted: true, Answers: 1}},
	}}
	for n, addr := range []string{"10.0.0.1", "10.0.0.2", "2001:db8::1", "2001:db8::2"} {
		node := &catalog.Node{Name: fmt.Sprint("n", n), Address: addr}
		changes = append(changes, changefeed.Change{Op: changefeed.NodeSet, Node: node})
		for _, name := range []string{"plain", "steered"} {
			service := &catalog.Service{ID: name, Name: name, Port: 443, Weights: catalog.DefaultWeights, Meta: map[string]string{"svcb-alpn": "h2"}}
			changes = append(changes, changefeed.Change{Op: changefeed.InstanceSet, Instance: &catalog.Instance{Node: node, Service: service}})
		}
	}
	s := givingCatalog(t, changes, transfer.Key{Name: "second", Algorithm: "hmac-sha256", Secret: transferSecret})
	addr, transferred := s.Addrs()[0].String(), map[uint16]int{}
	second := &dns.Transfer{TsigSecret: map[string]string{"second.": transferSecret}}
	for e := range harness.Good(second.In(signed(new(dns.Msg).SetAxfr("consul."), "second."), addr))(t) {
		harness.Must(t, e.Error)
		for _, rr := range e.RR {
			if rr.Header().Name == "plain.service.consul." {
				transferred[rr.Header().Rrtype]++
			}
		}
	}
	ask := func(service string, qtype uint16) []dns.RR {
		reply := harness.Good(dns.Exchange(question(service+".service.consul.", qtype).SetEdns0(4096, false), addr))(t)
		return slices.DeleteFunc(reply.Answer, func(rr dns.RR) bool { return rr.Header().Rrtype != qtype })
	}
	var answered []string
	for qtype, name := range dns.TypeToString {
		if qtype == dns.TypeAXFR || qtype == dns.TypeIXFR {
			continue
		}
		plain, steered := ask("plain", qtype), ask("steered", qtype)
		if transferred[qtype] != len(plain) {
			t.Errorf("%s: a query gets %d records, and a transfer %d; see transfer/builder.go", name, len(plain), transferred[qtype])
		}
		want := min(len(plain), 1)
		if qtype == dns.TypeSRV { // its weights carry the shares
			want = len(plain)
		}
		if len(steered) != want {
			t.Errorf("%s: a policy with Answers = 1 gives %v, want %d records; see authdns/steered.go", name, steered, want)
		}
		if len(plain) > 0 {
			answered = append(answered, name)
			if !slices.Contains(packedTypes[:], qtype) {
				t.Errorf("%s: services answer this type, but packedTypes lacks it", name)
			}
		}
	}
	if slices.Sort(answered); strings.Join(answered, " ") != "A AAAA HTTPS SRV SVCB TXT" {
		t.Errorf("services answer %v; change docs/reference/dns.md and this test together", answered)
	}
}
