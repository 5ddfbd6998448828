package authdns_test

import (
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
)

// FuzzParse checks that Parse returns for any name, and that its result matches the
// name.
func FuzzParse(f *testing.F) {
	for _, s := range []string{"consul.", "web.service.consul.", "_web._tcp.service.dc1.dc.consul.", `a\.b\032c.node.consul.`,
		"0a170001.addr.consul.", "1.0.22.10.in-addr.arpa.", ".", `\255.consul.`, `x\.`, `\.consul.`, "service.node.query.consul."} {
		f.Add(s)
	}
	z := authdns.New(authdns.Options{Settings: authdns.Settings{Domain: "consul.", AltDomain: "alt.example.", Datacenter: "dc1"}}, nil, nil)
	f.Fuzz(func(t *testing.T, name string) {
		n := z.Parse(name)
		if _, ok := dns.IsDomainName(name); !ok {
			return // it only has to return
		}
		if n.Kind != authdns.Outside && n.Kind != authdns.Reverse && n.Zone != "consul." && n.Zone != "alt.example." {
			t.Errorf("%q: kind %d in zone %q", name, n.Kind, n.Zone)
		}
		if (n.Kind == authdns.Service || n.Kind == authdns.Node || n.Kind == authdns.Query) && n.Label == "" {
			t.Errorf("%q: kind %d without a label", name, n.Kind)
		}
		if n.Kind == authdns.Addr && !n.Addr.IsValid() {
			t.Errorf("%q: no address", name)
		}
		if n.Label != strings.ToLower(n.Label) && strings.ToUpper(n.Label) == n.Label {
			t.Errorf("%q: label %q is not folded", name, n.Label)
		}
	})
}
