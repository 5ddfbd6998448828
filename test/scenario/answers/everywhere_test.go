package answers_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/view/resolve"
)

// defaultPolicy writes the traffic policy "*"; fields is the rest of its JSON.
func defaultPolicy(s *lab.Sites, fields string) {
	s.T.Helper()
	e := new(configentry.Entry)
	harness.Must(s.T, e.UnmarshalJSON(fmt.Appendf(nil, `{"Kind": "traffic-policy", "Name": "*", %s}`, fields)))
	lab.Insist(s, "1s1", rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: rpc.Target{Token: s.Token}, Put: e})
}

// placeNative registers an instance of web with the tag v1 that is in DNS and in the mesh.
func placeNative(s *lab.Sites, key, addr string) {
	s.T.Helper()
	service := &catalog.Service{Name: "web", Port: 80, Tags: []string{"v1"}}
	service.Connect.Native = true
	lab.Insist(s, key, rpc.CatalogRegister, &rpc.RegisterRequest{Target: rpc.Target{Token: s.Token}, Registration: catalog.Registration{
		Node: &catalog.Node{Name: "node-web", Address: addr}, Service: service,
	}})
}

// meshLeadsTo looks at the addresses to which the proxy of an agent of dc1 would connect for web.
func meshLeadsTo(s *lab.Sites, key, want string) lab.Look {
	return func() error {
		n := resolve.Name{Source: s.Nodes[key].Views.Endpoints, Service: "web", Now: time.Now()}
		n.Client.Datacenter = "dc1"
		var addrs []string
		for _, target := range n.Route(s.T.Context(), s.T.Context()).Choose(s.T.Context()).Used {
			addrs = append(addrs, target.Instances[0].Node.Address)
		}
		if got := strings.Join(addrs, " "); got != want {
			return fmt.Errorf("the mesh of %s leads to %q, want %q", key, got, want)
		}
		return nil
	}
}

func TestDrainedSiteIsShutDown(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1", nil, func(s *lab.Sites) {
		const both = "1s1 1c1"
		placeNative(s, "1s1", "10.1.0.1")
		placeNative(s, "2s1", "10.2.0.1")
		s.Place("2s1", "db", "10.2.0.2")
		defaultPolicy(s, `"Failover": ["dc1", "dc2"]`)
		s.Prepare("1s1", "web", query.Service{Service: "web", Failover: query.Failover{Datacenters: []string{"dc2"}}})
		s.Settle()
		address, _ := s.Ask("1c1", "web.virtual")
		if !strings.HasPrefix(address, "NOERROR 240.") {
			s.T.Fatalf("web.virtual is %q, want a virtual address", address)
		}

		in := &rpc.DrainRequest{Order: catalog.DrainOrder{WholeDatacenter: true, For: time.Minute}}
		if said := fmt.Sprint(lab.Insist(s, "1c1", rpc.DrainPreview, in).Warnings); !strings.Contains(said, "will vanish when the drain ends") {
			s.T.Errorf("the preview warns of %s", said)
		}
		d := lab.Insist(s, "1c1", rpc.DrainStart, in).Drain
		lab.Insist(s, "1s1", rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "node-web"}})
		s.Eventually(time.Second, "shut down",
			s.Answers(both, "web.service web.query", "NOERROR 10.2.0.1"),
			s.Answers(both, "v1.web.service web.service.dc1 db.service", "NXDOMAIN"),
			s.Answers(both, "web.virtual", address),
			meshLeadsTo(s, "1c1", "10.2.0.1"))

		s.Down("1s1")
		s.Up("1s1")
		s.Settle()
		s.Expect("after a restart", both, "web.service", "NOERROR 10.2.0.1")

		s.Sever("1c1", "")
		time.Sleep(time.Until(d.Until) - time.Second)
		s.Expect("before the end", "1c1", "web.service", "NOERROR stale 10.2.0.1")
		time.Sleep(2 * time.Second) // the drain ends
		s.Expect("after the end", "1c1", "web.service", "NXDOMAIN stale")
		s.Expect("after the end", "1s1", "web.service", "NXDOMAIN")
		s.Now("after the end", meshLeadsTo(s, "1c1", ""))
	})
}

func TestEverywhere(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1", nil, func(s *lab.Sites) {
		const both = "1s1 1c1"
		placeNative(s, "2s1", "10.2.0.1")
		placeNative(s, "1s1", "10.1.0.1") // it turns the mesh on
		defaultPolicy(s, `"Failover": ["dc2"]`)
		s.Settle()
		lab.Insist(s, "1s1", rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "node-web"}})
		s.Eventually(time.Second, "without the field", s.Answers(both, "web.service", "NXDOMAIN"), meshLeadsTo(s, "1c1", ""))

		defaultPolicy(s, `"Failover": ["dc2"], "Everywhere": true`)
		s.Eventually(time.Second, "with it", s.Answers(both, "web.service", "NOERROR 10.2.0.1"), meshLeadsTo(s, "1c1", "10.2.0.1"))
		remote, _ := s.Ask("1c1", "web.virtual.dc2")
		s.Expect("with it", both, "v1.web.service web.service.dc1 none.service", "NXDOMAIN")
		s.Expect("with it", both, "web.virtual", remote)

		time.Sleep(saveTime)
		s.Down("1s1", "1c1")
		s.Up("1c1")
		s.Consistently(10*time.Second, "without servers", s.Answers("1c1", "web.service", "NOERROR stale 10.2.0.1"))

		s.Up("1s1")
		s.Settle()
		defaultPolicy(s, `"Failover": ["dc2"]`)
		s.Eventually(time.Second, "without it again", s.Answers(both, "web.service", "NXDOMAIN"), meshLeadsTo(s, "1c1", ""))
	})
}

func TestEverywhereWithANarrowToken(t *testing.T) {
	t.Parallel()
	const dnsToken = "d0000000-0000-0000-0000-000000000001"
	lab.WithSites(t, "1s1 1c1 2s1", func(string) string { return lab.Denying(dnsToken, true) }, func(s *lab.Sites) {
		policy := acl.Policy{Name: "web", Rules: `service "web" { policy = "read" } node_prefix "" { policy = "read" }`}
		id := lab.Insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.AsRoot(), Set: policy}).Policy.ID
		token := acl.Token{SecretID: dnsToken, Policies: []acl.Link{{ID: id}}}
		lab.Insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.AsRoot(), Set: token})
		s.Place("2s1", "web", "10.2.0.1")
		s.Place("2s1", "db", "10.2.0.2")
		defaultPolicy(s, `"Failover": ["dc2"], "Everywhere": true`)
		s.AwaitDNSTokens()
		s.Expect("with one service", "1s1 1c1", "web.service", "NOERROR 10.2.0.1")
		s.Expect("with one service", "1s1 1c1", "db.service", "NXDOMAIN")
	})
}
