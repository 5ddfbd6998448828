package authdns_test

import (
	"net/netip"
	"testing"

	"consul.internal/dnsserver/authdns"
)

func TestParse(t *testing.T) {
	z := authdns.New(authdns.Options{Settings: authdns.Settings{Domain: "Consul", AltDomain: "alt.example.", Datacenter: "DC1"}}, nil, nil)
	addr := netip.MustParseAddr
	for _, tt := range []struct {
		name string
		want authdns.Name
	}{
		{"consul.", authdns.Name{Kind: authdns.Apex}},
		{"alt.example.", authdns.Name{Kind: authdns.Apex, Domain: "alt.example.", Zone: "alt.example."}},
		{"NS.Consul.", authdns.Name{Kind: authdns.Nameserver, Domain: "Consul."}},
		{"web.service.consul.", authdns.Name{Kind: authdns.Service, Label: "web"}},
		{"WEB.Service.CONSUL.", authdns.Name{Kind: authdns.Service, Label: "web", Domain: "CONSUL."}},
		{"web.service.dc2.consul.", authdns.Name{Kind: authdns.Service, Label: "web", Datacenter: "dc2"}},
		{"web.service.DC2.dc.consul.", authdns.Name{Kind: authdns.Service, Label: "web", Datacenter: "dc2"}},
		{"web.service.dc1.dcx.consul.", authdns.Name{Kind: authdns.Nothing}},
		{"web.service.p.peer.consul.", authdns.Name{Kind: authdns.Nothing}},
		{"web.service.a.b.c.consul.", authdns.Name{Kind: authdns.Nothing}},
		{"V1.2.web.service.consul.", authdns.Name{Kind: authdns.Service, Label: "web", Tag: "v1.2"}},
		{"service.db.service.consul.", authdns.Name{Kind: authdns.Service, Label: "db", Tag: "service"}},
		{"web.service.service.consul.", authdns.Name{Kind: authdns.Service, Label: "service", Tag: "web"}},
		{"_web._tcp.service.consul.", authdns.Name{Kind: authdns.Service, Label: "web"}},
		{"_web._TCP.service.consul.", authdns.Name{Kind: authdns.Service, Label: "web"}},
		{"_web._udp.service.consul.", authdns.Name{Kind: authdns.Service, Label: "web", Tag: "udp"}},
		{"_web._.service.consul.", authdns.Name{Kind: authdns.Service, Label: "web"}},
		{"_._tcp.service.consul.", authdns.Name{Kind: authdns.Nothing}},
		{"__web.__tcp.service.consul.", authdns.Name{Kind: authdns.Service, Label: "_web", Tag: "_tcp"}},
		{"web._tcp.service.consul.", authdns.Name{Kind: authdns.Service, Label: "_tcp", Tag: "web"}},
		{"_web.service.consul.", authdns.Name{Kind: authdns.Service, Label: "_web"}},
		{"_db._v1.02.service.consul.", authdns.Name{Kind: authdns.Service, Label: "02", Tag: "_db._v1"}},
		{"_web._v1.consul.", authdns.Name{Kind: authdns.Service, Label: "web", Tag: "v1", SRVOnly: true}},
		{"_web._v1.dc1.consul.", authdns.Name{Kind: authdns.Service, Label: "web", Tag: "v1", SRVOnly: true, Datacenter: "dc1"}},
		{"_web._v1.dc1.dc.consul.", authdns.Name{Kind: authdns.Service, Label: "web", Tag: "v1", SRVOnly: true, Datacenter: "dc1"}},
		{"a._web._tcp.consul.", authdns.Name{Kind: authdns.Service, Label: "web", SRVOnly: true, Instance: "a"}},
		{"_a.b.consul.", authdns.Name{Kind: authdns.Empty, Datacenter: "b"}},
		{"_tcp.service.consul.", authdns.Name{Kind: authdns.Empty}},
		{"_tcp.consul.", authdns.Name{Kind: authdns.Empty}},
		{"a.b.node.consul.", authdns.Name{Kind: authdns.Node, Label: "a.b"}},
		{"node.node.consul.", authdns.Name{Kind: authdns.Node, Label: "node"}},
		{`spa\032ce.node.consul.`, authdns.Name{Kind: authdns.Node, Label: "spa ce"}},
		{`a\.b.node.consul.`, authdns.Name{Kind: authdns.Node, Label: "a.b"}},
		{"service.consul.", authdns.Name{Kind: authdns.Empty}},
		{"service.dc2.consul.", authdns.Name{Kind: authdns.Empty, Datacenter: "dc2"}},
		{"addr.consul.", authdns.Name{Kind: authdns.Empty}},
		{"dc.consul.", authdns.Name{Kind: authdns.Empty}},
		{"dc1.consul.", authdns.Name{Kind: authdns.Empty, Datacenter: "dc1"}},
		{"dc1.dc.consul.", authdns.Name{Kind: authdns.Empty, Datacenter: "dc1"}},
		{"service.node.query.consul.", authdns.Name{Kind: authdns.Query, Label: "service.node"}},
		{"a.b.query.consul.", authdns.Name{Kind: authdns.Query, Label: "a.b"}},
		{"web.virtual.consul.", authdns.Name{Kind: authdns.Mesh, Label: "web", Mesh: "virtual"}},
		{"0A170001.ADDR.Consul.", authdns.Name{Kind: authdns.Addr, Addr: addr("10.23.0.1"), Domain: "Consul.", Owner: "0a170001.addr.Consul."}},
		{"0a170001.addr.any.thing.consul.", authdns.Name{Kind: authdns.Addr, Addr: addr("10.23.0.1")}},
		{"20010db8000000000000000000000001.addr.consul.", authdns.Name{Kind: authdns.Addr, Addr: addr("2001:db8::1")}},
		{"00000000000000000000ffff0a170001.addr.consul.", authdns.Name{Kind: authdns.Addr, Addr: addr("::ffff:10.23.0.1")}},
		{"0a1700.addr.consul.", authdns.Name{Kind: authdns.Nothing}},
		{"x.0a170001.addr.consul.", authdns.Name{Kind: authdns.Nothing}},
		{"zzzzzzzz.addr.consul.", authdns.Name{Kind: authdns.Nothing}},
		{"1.0.22.10.in-addr.arpa.", authdns.Name{Kind: authdns.Reverse, Addr: addr("10.22.0.1"), Zone: "in-addr.arpa.", Arpa: true}},
		{"01.0.22.10.in-addr.arpa.", authdns.Name{Kind: authdns.Nothing, Zone: "in-addr.arpa.", Arpa: true}},
		{"300.0.22.10.in-addr.arpa.", authdns.Name{Kind: authdns.Nothing, Zone: "in-addr.arpa.", Arpa: true}},
		{"0.22.10.in-addr.arpa.", authdns.Name{Kind: authdns.Empty, Zone: "in-addr.arpa.", Arpa: true}},
		{"1.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.B.D.0.1.0.0.2.IP6.ARPA.", authdns.Name{
			Kind: authdns.Reverse, Addr: addr("2001:db8::1"), Zone: "ip6.arpa.", Arpa: true,
		}},
		{"10.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.b.d.0.1.0.0.2.ip6.arpa.", authdns.Name{Kind: authdns.Nothing, Zone: "ip6.arpa.", Arpa: true}},
		{"in-addr.arpa.", authdns.Name{Kind: authdns.Empty, Zone: "in-addr.arpa.", Arpa: true}},
		{"8.b.d.0.1.0.0.2.ip6.arpa.", authdns.Name{Kind: authdns.Empty, Zone: "ip6.arpa.", Arpa: true}},
		{"example.arpa.", authdns.Name{Kind: authdns.Nothing, Zone: "arpa.", Arpa: true}},
		{"_amqp.dc1.dc.consul.", authdns.Name{Kind: authdns.Empty, Datacenter: "dc1"}},
		{"arpa.", authdns.Name{Kind: authdns.Empty, Zone: "arpa.", Arpa: true}},
		{".", authdns.Name{Kind: authdns.Outside}},
		{"example.com.", authdns.Name{Kind: authdns.Outside}},
		{"consulx.", authdns.Name{Kind: authdns.Outside}},
		{`web.service\.consul.`, authdns.Name{Kind: authdns.Outside}},
	} {
		want := tt.want
		if want.Kind != authdns.Outside && want.Zone == "" {
			want.Zone = "consul."
		}
		if want.Kind != authdns.Outside && want.Domain == "" {
			want.Domain = "consul."
		}
		if want.Owner == "" {
			want.Owner = tt.name
		}
		got := z.Parse(tt.name)
		if got != want {
			t.Errorf("%s:\n got %+v\nwant %+v", tt.name, got, want)
		}
	}
}

// TestParseNestedDomains checks that the longer of two nested domains is used for the
// names below it.
func TestParseNestedDomains(t *testing.T) {
	z := authdns.New(authdns.Options{Settings: authdns.Settings{Domain: "corp.", AltDomain: "sd.corp.", Datacenter: "dc1"}}, nil, nil)
	for name, want := range map[string]string{"web.service.sd.corp.": "sd.corp.", "web.service.corp.": "corp."} {
		if got := z.Parse(name); got.Zone != want || got.Label != "web" {
			t.Errorf("Parse(%s) = %+v, want label web in zone %s", name, got, want)
		}
	}
}
