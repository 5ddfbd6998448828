package zones_test

import (
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/acl"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

const (
	publicServer = "10.9.0.53"
	withRecursor = `recursors = ["` + publicServer + `"]` + "\n"
	// saveTime is the time in which an agent writes a new answer to its disk.
	saveTime = time.Second
)

// serveOwnAddress runs a DNS server that answers each name with its own address, after a delay. It returns a function that stops it.
func serveOwnAddress(s *lab.Sites, ip string, delay time.Duration) (stop func()) {
	c, err := s.Net.Host(ip).ListenPacket(s.T.Context(), ip+":53")
	if err != nil {
		s.T.Fatal(err)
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

// resolves looks at the data of the last record in each agent's answer, or at its code if it has no record.
func resolves(s *lab.Sites, keys, name, want string) lab.Look {
	return s.Each(keys, func(n *lab.Node) error {
		r := n.Dig(name, dns.TypeA)
		got := dns.RcodeToString[r.Rcode]
		if len(r.Answer) > 0 {
			got = dns.Field(r.Answer[len(r.Answer)-1], 1)
		}
		if got != want {
			return fmt.Errorf("it answers %s for %s, want %s", got, name, want)
		}
		return nil
	})
}

// withDNSToken runs a test under default deny. The agents' DNS token may read services and nodes, and has more rules.
func withDNSToken(t *testing.T, keys, rules string, test func(s *lab.Sites, accessor string)) {
	const dnsToken, accessor = "d0000000-0000-0000-0000-000000000001", "d0000000-0000-0000-0000-000000000002"
	hcl := func(string) string {
		return withRecursor + fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", enable_token_replication = true
			tokens { initial_management = %q, agent = %[1]q, replication = %[1]q, dns = %q } }`, lab.RootToken, dnsToken)
	}
	lab.WithSites(t, keys, hcl, func(s *lab.Sites) {
		root := rpc.ACLWrite{Target: rpc.Target{Token: lab.RootToken}}
		rules += ` service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`
		lab.Insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: root, Set: acl.Policy{Name: "dns", Rules: rules}})
		token := acl.Token{AccessorID: accessor, SecretID: dnsToken, Policies: []acl.Link{{Name: "dns"}}}
		lab.Insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: root, Set: token})
		defer serveOwnAddress(s, publicServer, 700*time.Millisecond)()
		s.AwaitDNSTokens()
		test(s, accessor)
	})
}

func TestForwardedZonesReachAllAgents(t *testing.T) {
	withDNSToken(t, "1s1 1c1 2s1 2c1 3s1 3c1", "", func(s *lab.Sites, _ string) {
		defer serveOwnAddress(s, "10.9.0.1", 0)()
		defer serveOwnAddress(s, "10.9.0.2", 0)()
		s.Place("3s1", "resolver", "10.9.0.2")
		s.Place("1s1", "saas", "www.example.net")
		forward := dnszone.Forward{Servers: []string{"10.9.0.1"}, Datacenters: map[string][]string{"dc2": {"resolver.service.dc3.consul:53"}}}
		lab.Insist(s, "2c1", rpc.ZoneApply, &rpc.ZoneApplyRequest{
			Target: rpc.Target{Token: lab.RootToken}, Zone: "ad.example.", Create: true, Settings: &dnszone.Settings{Forward: forward},
		})
		s.Eventually(15*time.Second, "at first",
			resolves(s, "1s1 1c1 3s1 3c1", "pc.ad.example", "10.9.0.1"), resolves(s, "2s1 2c1", "pc.ad.example", "10.9.0.2"))
		s.Now("with a slow recursor", resolves(s, "1s1 1c1", "saas.service.consul", publicServer))

		time.Sleep(saveTime)
		s.Down("1s1", "2s1", "3s1", "2c1", "3c1")
		s.Up("2c1")
		s.Up("3c1")
		s.Now("after a restart without servers", resolves(s, "1c1 3c1", "pc.ad.example", "10.9.0.1"))
		s.Now("after a restart without servers", resolves(s, "2c1", "pc.ad.example", "10.9.0.2"))
	})
}

func TestPublicNamesOutlastTheToken(t *testing.T) {
	withDNSToken(t, "1s1 1c1", `dns_zone "" { policy = "read" }`, func(s *lab.Sites, accessor string) {
		root := rpc.Target{Token: lab.RootToken}
		lab.Insist(s, "1s1", rpc.ZoneApply, &rpc.ZoneApplyRequest{
			Target: root, Zone: "example.com.", Create: true, Settings: &dnszone.Settings{FallThrough: true},
			Changes: []dnszone.Change{zones.Change(s.T, "set intranet.example.com A 10.0.0.80")},
		})
		s.Eventually(15*time.Second, "at first", resolves(s, "1s1 1c1", "intranet.example.com", "10.0.0.80"))
		lab.Insist(s, "1s1", rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: rpc.ACLWrite{Target: root}, ID: accessor})
		time.Sleep(time.Hour) // all caches and idle subscriptions expire
		s.Now("without the token", resolves(s, "1s1 1c1", "intranet.example.com", "SERVFAIL"))
		s.Now("without the token", resolves(s, "1s1 1c1", "www.example.com", publicServer))
	})
}
