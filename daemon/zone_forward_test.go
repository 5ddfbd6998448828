package daemon_test

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	"consul.internal/model/dnszone"
	"consul.internal/model/upstream"
	"consul.internal/rpc"
	"consul.internal/test/zones"
)

const publicServer = "10.9.0.53"

// serveOwnAddress runs a DNS server that answers each name with its own address, after a delay. It returns a function that stops it.
func (s *sites) serveOwnAddress(ip string, delay time.Duration) (stop func()) {
	c, err := s.net.Host(ip).ListenPacket(s.t.Context(), ip+":53")
	if err != nil {
		s.t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for buf := make([]byte, 512); ; {
			var q dns.Msg
			n, from, err := c.ReadFrom(buf)
			if err != nil || q.Unpack(buf[:n]) != nil {
				return
			}
			r := new(dns.Msg).SetReply(&q)
			r.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(ip)}}
			time.Sleep(delay)
			if wire, err := r.Pack(); err == nil {
				_, _ = c.WriteTo(wire, from) // a lost reply fails the test
			}
		}
	})
	return func() { _ = c.Close(); wg.Wait() }
}

// expectResolved is like expect, but asks a DNS server with a recursor.
func (s *sites) expectResolved(when, keys, name, want string) {
	s.t.Helper()
	for key := range strings.FieldsSeq(keys) {
		n, cfg := s.nodes[key], dnsserver.DefaultConfig()
		cfg.Datacenter, cfg.Recursion.Upstreams = "dc"+key[:1], []upstream.Address{upstream.At(netip.MustParseAddrPort(publicServer + ":53"))}
		server, err := dnsserver.New(cfg, dnsserver.Deps{
			Source: n.d.Names(), Datacenters: n.d.Datacenters, Joining: n.d.Joining, Caller: n.d.Caller(),
			Logger: zap.NewNop(), Dial: s.net.Host(n.ip).DialContext,
		})
		if err != nil {
			s.t.Fatal(err)
		}
		query, _ := new(dns.Msg).SetQuestion(name+".", dns.TypeA).Pack()
		wire, _ := dnsserver.NewDirect(server).Message(query, netip.IPv6Loopback())
		var r dns.Msg
		if err := r.Unpack(wire); err != nil || server.Close() != nil {
			s.t.Fatal(err)
		}
		got := dns.RcodeToString[r.Rcode]
		if len(r.Answer) > 0 {
			got = dns.Field(r.Answer[len(r.Answer)-1], 1)
		}
		if got != want {
			s.t.Errorf("%s: %s answers %s for %s, want %s", when, key, got, name, want)
		}
	}
}

// withDNSToken runs a test under default deny. The agents' DNS token may read services and nodes, and has more rules.
func withDNSToken(t *testing.T, keys, rules string, test func(s *sites, accessor string)) {
	const dnsToken, accessor = "d0000000-0000-0000-0000-000000000001", "d0000000-0000-0000-0000-000000000002"
	hcl := func(string) string {
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", enable_token_replication = true
			tokens { initial_management = %q, agent = %[1]q, replication = %[1]q, dns = %q } }`, rootToken, dnsToken)
	}
	withSites(t, keys, hcl, func(s *sites) {
		root := rpc.ACLWrite{Target: rpc.Target{Token: rootToken}}
		rules += ` service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`
		insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: root, Set: acl.Policy{Name: "dns", Rules: rules}})
		token := acl.Token{AccessorID: accessor, SecretID: dnsToken, Policies: []acl.Link{{Name: "dns"}}}
		insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: root, Set: token})
		defer s.serveOwnAddress(publicServer, 700*time.Millisecond)()
		test(s, accessor)
	})
}

func TestForwardedZonesReachAllAgents(t *testing.T) {
	withDNSToken(t, "1s1 1c1 2s1 2c1 3s1 3c1", "", func(s *sites, _ string) {
		defer s.serveOwnAddress("10.9.0.1", 0)()
		defer s.serveOwnAddress("10.9.0.2", 0)()
		s.place("3s1", "resolver", "10.9.0.2")
		s.place("1s1", "saas", "www.example.net")
		forward := dnszone.Forward{Servers: []string{"10.9.0.1"}, Datacenters: map[string][]string{"dc2": {"resolver.service.dc3.consul:53"}}}
		insist(s, "2c1", rpc.ZoneApply, &rpc.ZoneApplyRequest{
			Target: rpc.Target{Token: rootToken}, Zone: "ad.example.", Create: true, Settings: &dnszone.Settings{Forward: forward},
		})
		time.Sleep(time.Minute)
		s.expectResolved("at first", "1s1 1c1 3s1 3c1", "pc.ad.example", "10.9.0.1")
		s.expectResolved("at first", "2s1 2c1", "pc.ad.example", "10.9.0.2")
		s.expectResolved("with a slow recursor", "1s1 1c1", "saas.service.consul", publicServer)

		time.Sleep(time.Minute)
		s.down("1s1", "2s1", "3s1", "2c1", "3c1")
		s.up("2c1")
		s.up("3c1")
		s.expectResolved("after a restart without servers", "1c1 3c1", "pc.ad.example", "10.9.0.1")
		s.expectResolved("after a restart without servers", "2c1", "pc.ad.example", "10.9.0.2")
	})
}

func TestPublicNamesOutlastTheToken(t *testing.T) {
	withDNSToken(t, "1s1 1c1", `dns_zone "" { policy = "read" }`, func(s *sites, accessor string) {
		root := rpc.Target{Token: rootToken}
		insist(s, "1s1", rpc.ZoneApply, &rpc.ZoneApplyRequest{
			Target: root, Zone: "example.com.", Create: true, Settings: &dnszone.Settings{FallThrough: true},
			Changes: []dnszone.Change{zones.Change(s.t, "set intranet.example.com A 10.0.0.80")},
		})
		time.Sleep(time.Minute)
		s.expectResolved("at first", "1s1 1c1", "intranet.example.com", "10.0.0.80")
		insist(s, "1s1", rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: rpc.ACLWrite{Target: root}, ID: accessor})
		time.Sleep(time.Hour)
		s.expectResolved("without the token", "1s1 1c1", "intranet.example.com", "SERVFAIL")
		s.expectResolved("without the token", "1s1 1c1", "www.example.com", publicServer)
	})
}
