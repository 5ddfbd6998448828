package federation_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/gossip"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/memnet"
)

// allReach checks that each agent resolves and calls the datacenter of each agent.
func allReach(s *lab.Sites, when string) {
	s.T.Helper()
	for _, from := range s.Running(false) {
		for _, to := range s.Running(false) {
			dc := to.Key[:1]
			s.Expect(when, from.Key, "web.service.dc"+dc, "NOERROR 10.9.0."+dc)
			in := &rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: "dc" + dc}}}
			if _, err := rpc.Call(s.T.Context(), from.Caller, rpc.CatalogNodes, in); err != nil {
				s.T.Errorf("%s: a call from %s to dc%s: %v", when, from.Key, dc, err)
			}
		}
	}
}

// allAlive checks that each running server has the others as live members of the WAN pool, and that all answer a key query.
func allAlive(s *lab.Sites, when string) {
	s.T.Helper()
	servers := s.Running(true)
	for _, n := range servers {
		var alive []string
		for _, m := range n.Pools.WAN().Members() {
			if m.Status == gossip.StatusAlive {
				alive = append(alive, m.Name)
			}
		}
		if len(alive) != len(servers) {
			s.T.Errorf("%s: %s has the live members %v", when, n.Key, alive)
		}
		if got, err := n.Pools.WAN().Keyring(s.T.Context(), gossip.ListKeys, "", 0); err != nil || got.NumNodes != len(servers) {
			s.T.Errorf("%s: %s lists the keys of %d servers: %v", when, n.Key, got.NumNodes, err)
		}
	}
}

func linksUp(n *lab.Node) (servers []string) {
	for _, l := range n.Pools.WAN().Links() {
		if l.Up && l.Problem == "" {
			servers = append(servers, l.Server)
		}
	}
	return servers
}

// TestLinks has a hub, two sites that only dial out, and an ordinary datacenter.
func TestLinks(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	lab.WithLinks(t, "1s1 1s2 1s3 2s1 2s2 3s1 3c1 4s1", map[string]string{"2": "1s1", "3": "1s2:8300"}, func(s *lab.Sites) {
		if got := linksUp(s.Nodes["3s1"]); !slices.Equal(got, []string{"1s1", "1s2", "1s3"}) {
			s.T.Errorf("3s1 has links to %v", got)
		}
		s.PlaceEverywhere()
		allReach(s, "at the start")
		time.Sleep(2 * time.Minute)
		allAlive(s, "after two minutes")
		for _, op := range []rpc.KeyringRequest{
			{Op: rpc.KeyringInstall, Key: lab.SecondKey}, {Op: rpc.KeyringUse, Key: lab.SecondKey}, {Op: rpc.KeyringRemove, Key: lab.FirstKey},
		} {
			for _, op.Datacenter = range s.Nodes["3s1"].Datacenters() {
				for _, pool := range lab.Insist(s, "3c1", rpc.PoolKeyring, &op).Pools {
					if pool.Error != "" {
						s.T.Errorf("key operation %v in %s: %s %v", op.Op, pool.Datacenter, pool.Error, pool.Messages)
					}
				}
			}
		}
		for _, n := range s.Running(false) {
			if n.Pools.LAN().Keys() != 1 || !n.Pools.LAN().EncryptsWith(lab.SecondKey) || (n.Server && !n.Pools.WAN().EncryptsWith(lab.SecondKey)) {
				s.T.Errorf("%s has missed the key rotation", n.Key)
			}
		}
		for _, key := range []string{"1s1", "1s2", "1s3"} {
			s.Down(key)
			time.Sleep(5 * time.Second)
			allReach(s, "five seconds after the death of "+key)
			s.Up(key)
			time.Sleep(20 * time.Second)
			if got := linksUp(s.Nodes["3s1"]); len(got) != 3 {
				s.T.Errorf("after the return of %s, 3s1 has links to %v", key, got)
			}
		}
		if err := s.Leave(s.Nodes["3s1"]); err != nil {
			s.T.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for _, n := range s.Running(true) {
			if dcs := n.Datacenters(); slices.Contains(dcs, "dc3") {
				s.T.Errorf("after dc3 has left, %s lists %v", n.Key, dcs)
			}
		}
	})
}

// TestTwoHubs has sites behind two ordinary datacenters, and one behind a site.
func TestTwoHubs(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	lab.WithLinks(t, "1s1 2s1 3s1 4s1 5s1", map[string]string{"3": "1s1", "4": "2s1", "5": "3s1"}, func(s *lab.Sites) {
		s.PlaceEverywhere()
		allReach(s, "at the start")
		time.Sleep(time.Minute)
		allAlive(s, "after a minute")
	})
}

// TestLinkReturns cuts a site off for longer than gossip waits, and restarts both ends meanwhile.
func TestLinkReturns(t *testing.T) {
	t.Parallel()
	lab.WithLinks(t, "1s1 2s1 3s1", map[string]string{"2": "1s1", "3": "1s1"}, func(s *lab.Sites) {
		s.PlaceEverywhere()
		allReach(s, "at the start")
		for _, restart := range []string{"", "1s1", "2s1"} {
			s.Between("1", "2", s.Net.Cut)
			time.Sleep(3 * time.Minute)
			if restart != "" {
				s.Down(restart)
				s.Up(restart)
				time.Sleep(20 * time.Second)
			}
			s.Expect("while dc2 is cut off", "1s1 3s1", "web.service.dc2", "NOERROR stale 10.9.0.2")
			if links := s.Nodes["2s1"].Pools.WAN().Links(); len(links) != 1 || links[0].Up || !strings.Contains(links[0].Problem, "no answer") {
				s.T.Errorf("while dc2 is cut off, its links are %+v", links)
			}
			s.Between("1", "2", s.Net.Heal)
			time.Sleep(5 * time.Second)
			allReach(s, "five seconds after the cut, and the restart of "+restart)
			time.Sleep(15 * time.Second)
			allAlive(s, "after the restart of "+restart)
		}
	})
}

// TestNarrowTokenBehindHub has a site whose DNS token may read only one service, so that the hub shares no names with it.
func TestNarrowTokenBehindHub(t *testing.T) {
	t.Parallel()
	hcl := func(key string) string {
		dns := map[bool]string{false: lab.RootToken, true: lab.VictimSecret}[key == "2s1"]
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", enable_token_replication = true
			tokens { initial_management = %q, replication = %[1]q, agent = %[1]q, dns = %q } }`, lab.RootToken, dns)
	}
	lab.WithLinks(t, "1s1 2s1 3s1", map[string]string{"2": "1s1", "3": "1s1"}, func(s *lab.Sites) {
		rules := acl.Policy{Name: "web", Rules: `service "web" { policy = "read" } node_prefix "" { policy = "read" }`}
		id := lab.Insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.AsRoot(), Set: rules}).Policy.ID
		narrow := acl.Token{SecretID: lab.VictimSecret, Policies: []acl.Link{{ID: id}}}
		lab.Insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.AsRoot(), Set: narrow})
		s.PlaceEverywhere()
		s.Place("3s1", "hidden", "10.9.9.9")
		for _, when := range []string{"after the token was made", "after a restart of the hub"} {
			time.Sleep(time.Minute)
			s.Expect(when, "2s1", "web.service.dc3", "NOERROR 10.9.0.3")
			s.Expect(when, "2s1", "hidden.service.dc3", "NXDOMAIN")
			s.Down("1s1")
			s.Up("1s1")
		}
	}, hcl)
}

// TestRestoredHubAwaitsItsSites checks that a hub without a memory of its sites does not say that their names do not exist,
// also when one of them is back.
func TestRestoredHubAwaitsItsSites(t *testing.T) {
	t.Parallel()
	lab.WithLinks(t, "1s1 2s1 3s1", map[string]string{"2": "1s1", "3": "1s1"}, func(s *lab.Sites) {
		s.PlaceEverywhere()
		hub, archive := s.Nodes["1s1"], s.Archive("1s1")
		s.Down("1s1")
		hub.AwaitExit()
		harness.Must(s.T, os.RemoveAll(hub.Dir()))
		hub.Args = append(slices.DeleteFunc(hub.Args, func(a string) bool { return strings.HasPrefix(a, "-retry-join-wan") }), "-restore="+archive)
		s.Between("1", "2", s.Net.Cut)
		s.Up("1s1")
		time.Sleep(3 * time.Second)
		s.Expect("before the site has dialed", "1s1", "web.service.dc2", "SERVFAIL")
		time.Sleep(5 * time.Second)
		s.Expect("when the other site has", "1s1", "web.service.dc3", "NOERROR 10.9.0.3")
		s.Expect("when the other site has", "1s1", "web.service.dc2", "SERVFAIL")
		s.Between("1", "2", s.Net.Heal)
		time.Sleep(20 * time.Second)
		s.Expect("afterwards", "1s1", "web.service.dc2", "NOERROR 10.9.0.2")
		s.Expect("afterwards", "1s1", "web.service.dc9", "NXDOMAIN")
	})
}

// TestRestoredClusterAwaitsSitesOnce checks that all its servers wait when it forms, and that a later start does not.
func TestRestoredClusterAwaitsSitesOnce(t *testing.T) {
	t.Parallel()
	lab.WithLinks(t, "1s1 1s2 1s3 2s1", map[string]string{"2": "1s1"}, func(s *lab.Sites) {
		s.PlaceEverywhere()
		hub, archive := []string{"1s1", "1s2", "1s3"}, s.Archive("1s1")
		s.Down(hub...)
		for _, key := range hub {
			n := s.Nodes[key]
			n.AwaitExit()
			harness.Must(s.T, os.RemoveAll(n.Dir()))
			n.Args = slices.DeleteFunc(n.Args, func(a string) bool { return strings.HasPrefix(a, "-retry-join-wan") })
		}
		s.Nodes["1s1"].Args = append(s.Nodes["1s1"].Args, "-restore="+archive)
		s.Between("1", "2", s.Net.Cut)
		s.Up(hub...)
		time.Sleep(5 * time.Second)
		s.Expect("before the site has dialed", "1s1 1s2 1s3", "web.service.dc2", "SERVFAIL")
		s.Between("1", "2", s.Net.Heal)
		time.Sleep(20 * time.Second)
		s.Down("1s2")
		s.Up("1s2")
		time.Sleep(5 * time.Second)
		s.Expect("after a restart", "1s2", "web.service.dc9", "NXDOMAIN")
	})
}

// TestForgottenSiteDialsAgain checks that a site which was forgotten stays out, and that the advice brings it back.
func TestForgottenSiteDialsAgain(t *testing.T) {
	t.Parallel()
	lab.WithLinks(t, "1s1 2s1", map[string]string{"2": "1s1"}, func(s *lab.Sites) {
		hub := s.Nodes["1s1"].Pools.WAN()
		s.Between("1", "2", s.Net.Cut)
		time.Sleep(3 * time.Minute)
		if err := hub.RemoveDatacenter("dc2"); err != nil {
			s.T.Fatal(err)
		}
		s.Between("1", "2", s.Net.Heal)
		time.Sleep(time.Minute)
		links := hub.Links()
		if len(links) != 1 || len(hub.Datacenters()) != 1 || !strings.Contains(links[0].Problem, "was forgotten") {
			s.T.Fatalf("the hub has the datacenters %v and the links %+v", hub.Datacenters(), links)
		}
		_, advice, _ := strings.Cut(links[0].Problem, "join -wan ")
		addr, _, _ := strings.Cut(advice, `"`)
		addr = strings.Trim(addr, "'") // as the shell does
		if _, err := hub.Join(s.T.Context(), []string{addr}); err != nil {
			s.T.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		s.PlaceEverywhere()
		allReach(s, "after the join")
	})
}

// TestWithoutUDP has a hub and two spokes that cannot reach each other. No packet passes between datacenters, or none
// reaches the hub.
func TestWithoutUDP(t *testing.T) {
	t.Run("both ways", func(t *testing.T) { testWithoutUDP(t, true) })
	t.Run("one way", func(t *testing.T) { testWithoutUDP(t, false) })
}

func testWithoutUDP(t *testing.T, both bool) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		s := &lab.Sites{Cluster: lab.NewCluster(t)}
		keys := []string{"1s1", "2s1", "3s1"}
		for _, key := range keys {
			s.Add(lab.Spec{Key: key, Server: true, Expect: 1, Flags: []string{"-datacenter=dc" + key[:1], "-retry-join-wan=1s1"}})
		}
		s.Between("1", "", func(a, b string) {
			s.Net.SetRule(a, b, memnet.Rule{Delay: time.Millisecond, NoPackets: both})
			s.Net.SetRule(b, a, memnet.Rule{Delay: time.Millisecond, NoPackets: true})
		})
		s.Between("2", "3", s.Net.Cut)
		s.Up(keys...)
		time.Sleep(10 * time.Second)
		s.PlaceEverywhere()
		allReach(s, "at the start")
		time.Sleep(5 * time.Minute)
		allReach(s, "after five minutes")
		for _, n := range s.Running(true) {
			if failed := n.Logs.FilterMessageSnippet("member-failed").Len(); failed > 0 {
				t.Errorf("%s has reported %d failed servers", n.Key, failed)
			}
			if warned := n.Logs.FilterMessageSnippet("UDP probes failed").Len(); warned > 4 {
				t.Errorf("%s has warned %d times of failed probes", n.Key, warned)
			}
		}
		if got, err := s.Nodes["1s1"].Pools.WAN().Ping(t.Context(), "2s1.dc2"); err != nil {
			t.Errorf("the hub's ping took %v: %v", got, err)
		}
	})
}

// TestAdvertisedPort lets other datacenters reach a server at its server port only.
func TestAdvertisedPort(t *testing.T) {
	t.Parallel()
	hcl := func(key string) string {
		return map[string]string{"2s1": "advertise_addr_wan = \"10.0.0.2:18300\"\nports { server = 18300 }"}[key] +
			fmt.Sprintf("\nencrypt = %q", lab.FirstKey)
	}
	lab.WithSites(t, "1s1 2s1", hcl, func(s *lab.Sites) {
		s.Net.CutPort(s.Nodes["1s1"].IP, s.Nodes["2s1"].IP, 8302)
		s.PlaceEverywhere()
		for _, when := range []string{"at the start", "after a restart"} {
			time.Sleep(15 * time.Second)
			allReach(s, when)
			allAlive(s, when)
			s.Down("1s1")
			s.Up("1s1")
		}
	})
}

// TestReturnBehindRestartedHub brings a server back whose leave only a third datacenter remembers.
func TestReturnBehindRestartedHub(t *testing.T) {
	t.Parallel()
	lab.WithLinks(t, "1s1 2s1 3s1", map[string]string{"3": "1s1"}, func(s *lab.Sites) {
		harness.Must(s.T, s.Leave(s.Nodes["3s1"]))
		time.Sleep(10 * time.Second)
		s.Down("1s1")
		s.Up("1s1")
		time.Sleep(10 * time.Second)
		s.Up("3s1")
		time.Sleep(3 * time.Second)
		allAlive(s, "after its return")
	})
}
