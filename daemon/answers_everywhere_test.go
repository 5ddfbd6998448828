package daemon_test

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
	"consul.internal/view/resolve"
)

// defaultPolicy writes the traffic policy "*"; fields is the rest of its JSON.
func (s *sites) defaultPolicy(fields string) {
	s.t.Helper()
	e := new(configentry.Entry)
	mustSucceed(s.t, e.UnmarshalJSON(fmt.Appendf(nil, `{"Kind": "traffic-policy", "Name": "*", %s}`, fields)))
	insist(s, "1s1", rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: rpc.Target{Token: s.token}, Put: e})
}

// placeNative registers an instance of web with the tag v1 that is in DNS and in the mesh.
func (s *sites) placeNative(key, addr string) {
	s.t.Helper()
	service := &catalog.Service{Name: "web", Port: 80, Tags: []string{"v1"}}
	service.Connect.Native = true
	insist(s, key, rpc.CatalogRegister, &rpc.RegisterRequest{Target: rpc.Target{Token: s.token}, Registration: catalog.Registration{
		Node: &catalog.Node{Name: "node-web", Address: addr}, Service: service,
	}})
}

// wantMesh checks the addresses to which the proxy of an agent of dc1 would connect for web.
func (s *sites) wantMesh(when, key, want string) {
	s.t.Helper()
	n := resolve.Name{Source: s.nodes[key].d.Names().Endpoints, Service: "web", Now: time.Now()}
	n.Client.Datacenter = "dc1"
	var addrs []string
	for _, target := range n.Route(s.t.Context(), s.t.Context()).Choose(s.t.Context()).Used {
		addrs = append(addrs, target.Instances[0].Node.Address)
	}
	if got := strings.Join(addrs, " "); got != want {
		s.t.Errorf("%s: the mesh of %s leads to %q, want %q", when, key, got, want)
	}
}

func TestDrainedSiteIsShutDown(t *testing.T) {
	t.Parallel()
	withSites(t, "1s1 1c1 2s1", nil, func(s *sites) {
		const both = "1s1 1c1"
		s.placeNative("1s1", "10.1.0.1")
		s.placeNative("2s1", "10.2.0.1")
		s.place("2s1", "db", "10.2.0.2")
		s.defaultPolicy(`"Failover": ["dc1", "dc2"]`)
		s.prepare("1s1", "web", query.Service{Service: "web", Failover: query.Failover{Datacenters: []string{"dc2"}}})
		time.Sleep(15 * time.Second)
		address, _ := s.ask("1c1", "web.virtual")

		in := &rpc.DrainRequest{Order: catalog.DrainOrder{WholeDatacenter: true, For: 5 * time.Minute}}
		if said := fmt.Sprint(insist(s, "1c1", rpc.DrainPreview, in).Warnings); !strings.Contains(said, "will vanish when the drain ends") {
			s.t.Errorf("the preview warns of %s", said)
		}
		d := insist(s, "1c1", rpc.DrainStart, in).Drain
		insist(s, "1s1", rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "node-web"}})
		time.Sleep(time.Second)
		s.expect("shut down", both, "web.service web.query", "NOERROR 10.2.0.1")
		s.expect("shut down", both, "v1.web.service web.service.dc1 db.service", "NXDOMAIN")
		s.expect("shut down", both, "web.virtual", address)
		s.wantMesh("shut down", "1c1", "10.2.0.1")

		s.down("1s1")
		s.up("1s1")
		time.Sleep(30 * time.Second)
		s.expect("after a restart", both, "web.service", "NOERROR 10.2.0.1")

		s.between("1c1", "", s.net.Cut)
		time.Sleep(time.Until(d.Until) - time.Second)
		s.expect("before the end", "1c1", "web.service", "NOERROR stale 10.2.0.1")
		time.Sleep(2 * time.Second)
		s.expect("after the end", "1c1", "web.service", "NXDOMAIN stale")
		s.expect("after the end", "1s1", "web.service", "NXDOMAIN")
		s.wantMesh("after the end", "1c1", "")
	})
}

func TestEverywhere(t *testing.T) {
	t.Parallel()
	withSites(t, "1s1 1c1 2s1", nil, func(s *sites) {
		const both = "1s1 1c1"
		s.placeNative("2s1", "10.2.0.1")
		s.placeNative("1s1", "10.1.0.1") // it turns the mesh on
		s.defaultPolicy(`"Failover": ["dc2"]`)
		time.Sleep(15 * time.Second)
		insist(s, "1s1", rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "node-web"}})
		time.Sleep(time.Second)
		s.expect("without the field", both, "web.service", "NXDOMAIN")
		s.wantMesh("without the field", "1c1", "")

		s.defaultPolicy(`"Failover": ["dc2"], "Everywhere": true`)
		time.Sleep(time.Second)
		remote, _ := s.ask("1c1", "web.virtual.dc2")
		s.expect("with it", both, "web.service", "NOERROR 10.2.0.1")
		s.expect("with it", both, "v1.web.service web.service.dc1 none.service", "NXDOMAIN")
		s.expect("with it", both, "web.virtual", remote)
		s.wantMesh("with it", "1c1", "10.2.0.1")

		time.Sleep(time.Minute)
		s.down("1s1", "1c1")
		s.up("1c1")
		time.Sleep(10 * time.Second)
		s.expect("without servers", "1c1", "web.service", "NOERROR stale 10.2.0.1")

		s.up("1s1")
		time.Sleep(time.Minute)
		s.defaultPolicy(`"Failover": ["dc2"]`)
		time.Sleep(time.Second)
		s.expect("without it again", both, "web.service", "NXDOMAIN")
		s.wantMesh("without it again", "1c1", "")
	})
}

func TestEverywhereWithANarrowToken(t *testing.T) {
	t.Parallel()
	const dnsToken = "d0000000-0000-0000-0000-000000000001"
	withSites(t, "1s1 1c1 2s1", func(string) string { return denying(dnsToken, true) }, func(s *sites) {
		policy := acl.Policy{Name: "web", Rules: `service "web" { policy = "read" } node_prefix "" { policy = "read" }`}
		id := insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.asRoot(), Set: policy}).Policy.ID
		insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.asRoot(), Set: acl.Token{SecretID: dnsToken, Policies: []acl.Link{{ID: id}}}})
		s.place("2s1", "web", "10.2.0.1")
		s.place("2s1", "db", "10.2.0.2")
		s.defaultPolicy(`"Failover": ["dc2"], "Everywhere": true`)
		time.Sleep(time.Minute)
		s.expect("with one service", "1s1 1c1", "web.service", "NOERROR 10.2.0.1")
		s.expect("with one service", "1s1 1c1", "db.service", "NXDOMAIN")
	})
}
