package dnsserver

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/transfer"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
	"consul.internal/view"
)

func copiedZone(t *testing.T) *dnszone.Zone {
	settings := dnszone.Settings{Transfer: dnszone.Transfer{Allow: []string{"192.0.2.0/24"}}}
	return zones.New(t, "corp.example", settings, "set a.corp.example A 10.0.0.1")
}

// TestZoneAtServer checks what secondaries ask a server that has no dns_config.transfer.
func TestZoneAtServer(t *testing.T) {
	z := copiedZone(t)
	client, dir := ownNames(t, nil, z)
	tr, err := transfer.New(transfer.Deps{
		Logger: zap.NewNop(), Index: dir.Index, Ready: func(context.Context) error { return nil },
		Snapshot: func() []changefeed.Change { return nil }, Zones: view.NewLocal("dc1", dir),
		Datacenters: func() []string { return nil },
		Key: func(name string) *dnszone.TSIGKey {
			key := &dnszone.TSIGKey{Name: name, Zone: z.Name, Algorithm: "hmac-sha256", Secret: transferSecret, Transfer: true}
			return map[string]*dnszone.TSIGKey{"second.": key}[name]
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tr.Close() })
	s, err := New(client.live.Load().cfg, withStubs(Deps{Source: client.deps.Source, Logger: zap.NewNop(), Transfer: tr}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	if err := s.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	addr, secrets := s.Addrs()[0].String(), map[string]string{"second.": transferSecret, "third.": transferSecret}
	soa := func() *dns.Msg { return new(dns.Msg).SetQuestion(z.Name, dns.TypeSOA) }
	ixfr := func() *dns.Msg { return new(dns.Msg).SetIxfr(z.Name, 1, "ns.", "x.") }
	for _, tt := range []struct {
		name, network  string
		ask            *dns.Msg
		rcode, records int
		signed         bool
	}{
		{"SOA", "udp", soa(), dns.RcodeSuccess, 1, false},
		{"signed SOA", "udp", signed(soa(), "second."), dns.RcodeSuccess, 1, true},
		{"signed SOA over TCP", "tcp", signed(soa(), "second."), dns.RcodeSuccess, 1, true},
		{"SOA with a foreign key", "udp", signed(soa(), "third."), dns.RcodeServerFailure, 0, false}, // needs the primary datacenter
		{"signed IXFR over UDP", "udp", signed(ixfr(), "second."), dns.RcodeSuccess, 1, true},
		{"signed IXFR", "tcp", signed(ixfr(), "second."), dns.RcodeSuccess, 4, true},
		{"signed AXFR", "tcp", signed(new(dns.Msg).SetAxfr(z.Name), "second."), dns.RcodeSuccess, 4, true},
		{"IXFR of a stranger", "udp", ixfr(), dns.RcodeRefused, 0, false},
		{"AXFR of a stranger", "tcp", new(dns.Msg).SetAxfr(z.Name), dns.RcodeRefused, 0, false},
		{"AXFR of the domain", "tcp", new(dns.Msg).SetAxfr("consul."), dns.RcodeNotImplemented, 0, false},
	} {
		r, _, err := (&dns.Client{Net: tt.network, TsigSecret: secrets}).Exchange(tt.ask, addr)
		if err != nil || r.Rcode != tt.rcode || len(r.Answer) != tt.records || (r.IsTsig() != nil) != tt.signed {
			t.Errorf("%s: Exchange = %v, %v; want rcode %d, %d records, signed: %t", tt.name, r, err, tt.rcode, tt.records, tt.signed)
		} else if tt.records > 0 && r.Answer[0].String() != z.RRs(z.Sorted()[0], z.Name)[0].String() {
			t.Errorf("%s has another SOA record: %v", tt.name, r.Answer[0])
		}
	}
}

// TestZoneAtClient checks that a client agent refuses transfers with advice, and answers signed queries like others.
func TestZoneAtClient(t *testing.T) {
	s, _ := ownNames(t, nil, copiedZone(t))
	for _, tcp := range []bool{false, true} {
		for _, m := range []*dns.Msg{new(dns.Msg).SetAxfr("Corp.example."), new(dns.Msg).SetIxfr("a.corp.example.", 1, "ns.", "x.")} {
			r, _ := askAs(t, s, withEDNS(m, 1232, false), "192.0.2.1", tcp)
			if r.Rcode != dns.RcodeRefused || len(r.Answer) > 0 || !strings.Contains(r.IsEdns0().String(), "ask a server") {
				t.Errorf("TCP %v: %v", tcp, r)
			}
		}
	}
	wire, _, err := dns.TsigGenerate(signed(question("a.corp.example.", dns.TypeA), "second."), transferSecret, "", false)
	if err != nil {
		t.Fatal(err)
	}
	var r dns.Msg
	err = r.Unpack(s.respond(wire, make([]byte, udpBuffer), client{addr: netip.MustParseAddr("192.0.2.1")}))
	if err != nil || brief(&r) != "NOERROR a=10.0.0.1" {
		t.Errorf("a signed query: %v %v", &r, err)
	}
}
