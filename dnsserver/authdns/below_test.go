package authdns_test

import (
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
)

// TestNamesBelow checks that a name with names below it is NODATA for any type, with
// the SOA record of an ancestor: NXDOMAIN would deny the names below too (RFC 8020).
func TestNamesBelow(t *testing.T) {
	tags := func(tags ...string) func(*catalog.Instance) {
		return func(i *catalog.Instance) { i.Service.Tags = tags }
	}
	z := newZone(options(),
		with(inst("host.Rack7.room", "10.0.0.1", "web", "", 8443), tags("v1.02.3", "blue")),
		with(inst("sick", "10.0.0.2", "ill", "", 80, catalog.Critical), tags("a.b")),
	)
	for name, exists := range map[string]bool{
		"_web._tcp.consul.": true, "_web._blue.consul.": true, "_web._tcp.dc1.consul.": true, "_none._tcp.consul.": false, "_ill._tcp.consul.": false,
		"_tcp.consul.": true, "_tcp.dc1.consul.": true, "_tcp.dc1.dc.consul.": true, "_blue.consul.": true, "_tcp.dc9.consul.": false,
		"_tcp.service.consul.": true, "_blue.service.consul.": true, "_blue.service.dc1.consul.": true, "__x._tcp.service.consul.": false,
		"rack7.room.node.consul.": true, "ROOM.node.consul.": true, "room.node.dc1.consul.": true, "om.node.consul.": false, "host.room.node.consul.": false,
		"_https.web.service.consul.": true, "_https.blue.web.service.consul.": true, "_8443._https.web.service.consul.": true,
		"_https.none.service.consul.": false, "_https.ill.service.consul.": false,
		"_https.red.web.service.consul.": false, "_1._https.web.service.consul.": false,
		"3.web.service.consul.": true, "02.3.web.service.consul.": true, "2.3.web.service.consul.": false,
		"v1.web.service.consul.": false, "b.ill.service.consul.": false,
		"arpa.": true, "in-addr.arpa.": true, "10.in-addr.arpa.": true, "0.0.10.in-addr.arpa.": true,
		"300.in-addr.arpa.": false, "9.9.9.9.in-addr.arpa.": false,
		"ip6.arpa.": true, "8.b.d.0.1.0.0.2.ip6.arpa.": true, "x.ip6.arpa.": false, "example.arpa.": false,
		"addr.consul.": true, "query.consul.": true, "none.consul.": false, "service.dc9.consul.": false,
	} {
		for _, qtype := range []uint16{dns.TypeMX, dns.TypeAAAA} {
			r := z.Answer(t.Context(), z.Parse(name), qtype)
			want := dns.RcodeNameError
			if exists {
				want = dns.RcodeSuccess
			}
			if r.Rcode != want || len(r.Answer) != 0 || len(r.Ns) != 1 {
				t.Errorf("Answer(%s %s) = %s, want %s with only an authority record",
					name, dns.Type(qtype), lines(r), dns.RcodeToString[want])
				continue
			}
			if owner := r.Ns[0].Header().Name; !dns.IsSubDomain(owner, strings.ToLower(name)) {
				t.Errorf("%s has the SOA record of %s", name, owner)
			}
		}
	}
}

// TestKeywordsAsNames checks that a missing node or service is NXDOMAIN also if its name is a keyword. NODATA would
// end the search list of musl.
func TestKeywordsAsNames(t *testing.T) {
	for _, word := range []string{"service", "node", "addr", "query", "connect", "virtual", "ingress"} {
		for _, tt := range []struct {
			node, name string
			want       int
		}{
			{"n1", word + ".node.consul.", dns.RcodeNameError},
			{"n1", word + ".node.dc1.consul.", dns.RcodeNameError},
			{"n1", word + ".service.consul.", dns.RcodeNameError},
			{"n1", word + ".query.consul.", dns.RcodeNameError},
			{"n1", word + ".connect.consul.", dns.RcodeNameError},
			{"n1", word + ".web.service.consul.", dns.RcodeNameError},
			{"host." + word, word + ".node.consul.", dns.RcodeSuccess},
			{"n1", word + ".consul.", dns.RcodeSuccess},
		} {
			z := newZone(options(), inst(tt.node, "10.0.0.1", "web", "", 80))
			if r := z.Answer(t.Context(), z.Parse(tt.name), dns.TypeA); r.Rcode != tt.want {
				t.Errorf("%s with the node %s: %s", tt.name, tt.node, lines(r))
			}
		}
	}
}
