package daemon_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/gossip"
	"consul.internal/internal/tlsx"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/memnet"
)

const (
	firstKey  = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
	secondKey = "Kd0mU1yVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
)

// secure returns the settings of an agent with a certificate of ca, and a gossip key.
func secure(t *testing.T, ca *tlsx.Authority, caPEM []byte, role tlsx.Role, dc string) string {
	dir := t.TempDir()
	certificateOf(t, dir, ca, role, dc, -time.Hour, 12*time.Hour)
	write(t, filepath.Join(dir, "ca.pem"), string(caPEM))
	return fmt.Sprintf(`encrypt = %q
tls {
  defaults {
    ca_file         = "%[2]s/ca.pem"
    cert_file       = "%[2]s/cert.pem"
    key_file        = "%[2]s/key.pem"
    verify_incoming = true
    verify_outgoing = true
  }
  internal_rpc { verify_server_hostname = true }
}
`, firstKey, dir)
}

// withLinks is like withSites, with TLS and a gossip key. hubs names the server that each of some datacenters dials. Such a
// datacenter can open no other connection than to the server ports of that hub, and nobody can connect to it.
func withLinks(t *testing.T, keys string, hubs map[string]string, test func(s *sites), hcl ...func(key string) string) {
	synctest.Test(t, func(t *testing.T) {
		s := &sites{cluster: newCluster(t)}
		ca, caPEM := longAuthority(t)
		for key := range strings.FieldsSeq(keys) {
			dc, role := key[:1], tlsx.Client
			m := spec{key: key, server: key[1] == 's', join: []string{dc + "s1"}, flags: []string{"-datacenter=dc" + dc}}
			if m.server {
				m.expect, role = strings.Count(keys, key[:2]), tlsx.Server
				if hubs[dc] == "" {
					m.flags = append(m.flags, "-retry-join-wan=1s1", "-retry-interval-wan=1s")
				} else {
					m.flags = append(m.flags, fmt.Sprintf(`-hcl=federation { link = [%q] }`, hubs[dc]))
				}
			}
			m.flags = append(m.flags, "-hcl="+secure(t, ca, caPEM, role, "dc"+dc))
			for _, more := range hcl {
				m.flags, s.token = append(m.flags, "-hcl="+more(key)), rootToken
			}
			s.add(m)
		}
		for dc, hub := range hubs {
			s.onlyDials(dc, hub[:1], hubs)
		}
		s.up(strings.Fields(keys)...)
		time.Sleep(15 * time.Second)
		test(s)
	})
}

// onlyDials puts a datacenter behind a firewall that lets it dial the server ports of its hub, and lets its own spokes in.
func (s *sites) onlyDials(dc, hub string, hubs map[string]string) {
	for _, in := range s.nodes {
		for _, out := range s.nodes {
			switch other := out.key[:1]; {
			case in.key[:1] != dc, other == dc, strings.HasPrefix(hubs[other], dc):
			case other == hub:
				s.net.CutPort(in.ip, out.ip, 8302)
				s.net.CutPort(out.ip, in.ip, 8302)
				s.net.CutPort(out.ip, in.ip, 8300)
			default:
				s.net.Cut(in.ip, out.ip)
			}
		}
	}
}

// allReach checks that each agent resolves and calls the datacenter of each agent.
func (s *sites) allReach(when string) {
	s.t.Helper()
	for _, from := range s.running(false) {
		for _, to := range s.running(false) {
			dc := to.key[:1]
			s.expect(when, from.key, "web.service.dc"+dc, "NOERROR 10.9.0."+dc)
			in := &rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: "dc" + dc}}}
			if _, err := rpc.Call(s.t.Context(), from.d.Caller(), rpc.CatalogNodes, in); err != nil {
				s.t.Errorf("%s: a call from %s to dc%s: %v", when, from.key, dc, err)
			}
		}
	}
}

// placeEverywhere registers the instances that allReach expects.
func (s *sites) placeEverywhere() {
	for _, n := range s.running(true) {
		s.place(n.key, "web", "10.9.0."+n.key[:1])
	}
	time.Sleep(time.Second)
}

// allAlive checks that each running server has the others as live members of the WAN pool, and that all answer a key query.
func (s *sites) allAlive(when string) {
	s.t.Helper()
	servers := s.running(true)
	for _, n := range servers {
		var alive []string
		for _, m := range n.d.WAN().Members() {
			if m.Status == gossip.StatusAlive {
				alive = append(alive, m.Name)
			}
		}
		if len(alive) != len(servers) {
			s.t.Errorf("%s: %s has the live members %v", when, n.key, alive)
		}
		if got, err := n.d.WAN().Keyring(s.t.Context(), gossip.ListKeys, "", 0); err != nil || got.NumNodes != len(servers) {
			s.t.Errorf("%s: %s lists the keys of %d servers: %v", when, n.key, got.NumNodes, err)
		}
	}
}

func linksUp(n *labNode) (servers []string) {
	for _, l := range n.d.WAN().Links() {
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
	withLinks(t, "1s1 1s2 1s3 2s1 2s2 3s1 3c1 4s1", map[string]string{"2": "1s1", "3": "1s2:8300"}, func(s *sites) {
		if got := linksUp(s.nodes["3s1"]); !slices.Equal(got, []string{"1s1", "1s2", "1s3"}) {
			s.t.Errorf("3s1 has links to %v", got)
		}
		s.placeEverywhere()
		s.allReach("at the start")
		time.Sleep(2 * time.Minute)
		s.allAlive("after two minutes")
		for _, op := range []rpc.KeyringRequest{
			{Op: rpc.KeyringInstall, Key: secondKey}, {Op: rpc.KeyringUse, Key: secondKey}, {Op: rpc.KeyringRemove, Key: firstKey},
		} {
			for _, op.Datacenter = range s.nodes["3s1"].d.Datacenters() {
				for _, pool := range insist(s, "3c1", rpc.PoolKeyring, &op).Pools {
					if pool.Error != "" {
						s.t.Errorf("key operation %v in %s: %s %v", op.Op, pool.Datacenter, pool.Error, pool.Messages)
					}
				}
			}
		}
		for _, n := range s.running(false) {
			if n.d.Pool().Keys() != 1 || !n.d.Pool().EncryptsWith(secondKey) || (n.server && !n.d.WAN().EncryptsWith(secondKey)) {
				s.t.Errorf("%s has missed the key rotation", n.key)
			}
		}
		for _, key := range []string{"1s1", "1s2", "1s3"} {
			s.down(key)
			time.Sleep(5 * time.Second)
			s.allReach("five seconds after the death of " + key)
			s.up(key)
			time.Sleep(20 * time.Second)
			if got := linksUp(s.nodes["3s1"]); len(got) != 3 {
				s.t.Errorf("after the return of %s, 3s1 has links to %v", key, got)
			}
		}
		if err := s.leave(s.nodes["3s1"]); err != nil {
			s.t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for _, n := range s.running(true) {
			if dcs := n.d.Datacenters(); slices.Contains(dcs, "dc3") {
				s.t.Errorf("after dc3 has left, %s lists %v", n.key, dcs)
			}
		}
	})
}

// TestTwoHubs has sites behind two ordinary datacenters, and one behind a site.
func TestTwoHubs(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	withLinks(t, "1s1 2s1 3s1 4s1 5s1", map[string]string{"3": "1s1", "4": "2s1", "5": "3s1"}, func(s *sites) {
		s.placeEverywhere()
		s.allReach("at the start")
		time.Sleep(time.Minute)
		s.allAlive("after a minute")
	})
}

// TestLinkReturns cuts a site off for longer than gossip waits, and restarts both ends meanwhile.
func TestLinkReturns(t *testing.T) {
	t.Parallel()
	withLinks(t, "1s1 2s1 3s1", map[string]string{"2": "1s1", "3": "1s1"}, func(s *sites) {
		s.placeEverywhere()
		s.allReach("at the start")
		for _, restart := range []string{"", "1s1", "2s1"} {
			s.between("1", "2", s.net.Cut)
			time.Sleep(3 * time.Minute)
			if restart != "" {
				s.down(restart)
				s.up(restart)
				time.Sleep(20 * time.Second)
			}
			s.expect("while dc2 is cut off", "1s1 3s1", "web.service.dc2", "NOERROR stale 10.9.0.2")
			if links := s.nodes["2s1"].d.WAN().Links(); len(links) != 1 || links[0].Up || !strings.Contains(links[0].Problem, "no answer") {
				s.t.Errorf("while dc2 is cut off, its links are %+v", links)
			}
			s.between("1", "2", s.net.Heal)
			time.Sleep(5 * time.Second)
			s.allReach("five seconds after the cut, and the restart of " + restart)
			time.Sleep(15 * time.Second)
			s.allAlive("after the restart of " + restart)
		}
	})
}

// TestNarrowTokenBehindHub has a site whose DNS token may read only one service, so that the hub shares no names with it.
func TestNarrowTokenBehindHub(t *testing.T) {
	t.Parallel()
	hcl := func(key string) string {
		dns := map[bool]string{false: rootToken, true: victimSecret}[key == "2s1"]
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", enable_token_replication = true
			tokens { initial_management = %q, replication = %[1]q, agent = %[1]q, dns = %q } }`, rootToken, dns)
	}
	withLinks(t, "1s1 2s1 3s1", map[string]string{"2": "1s1", "3": "1s1"}, func(s *sites) {
		rules := acl.Policy{Name: "web", Rules: `service "web" { policy = "read" } node_prefix "" { policy = "read" }`}
		id := insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.asRoot(), Set: rules}).Policy.ID
		narrow := acl.Token{SecretID: victimSecret, Policies: []acl.Link{{ID: id}}}
		insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.asRoot(), Set: narrow})
		s.placeEverywhere()
		s.place("3s1", "hidden", "10.9.9.9")
		for _, when := range []string{"after the token was made", "after a restart of the hub"} {
			time.Sleep(time.Minute)
			s.expect(when, "2s1", "web.service.dc3", "NOERROR 10.9.0.3")
			s.expect(when, "2s1", "hidden.service.dc3", "NXDOMAIN")
			s.down("1s1")
			s.up("1s1")
		}
	}, hcl)
}

// TestRestoredHubAwaitsItsSites checks that a hub without a memory of its sites does not say that their names do not exist,
// also when one of them is back.
func TestRestoredHubAwaitsItsSites(t *testing.T) {
	t.Parallel()
	withLinks(t, "1s1 2s1 3s1", map[string]string{"2": "1s1", "3": "1s1"}, func(s *sites) {
		s.placeEverywhere()
		hub, archive := s.nodes["1s1"], s.archive("1s1")
		s.down("1s1")
		hub.end.Wait()
		mustSucceed(s.t, os.RemoveAll(hub.dir))
		hub.args = append(slices.DeleteFunc(hub.args, func(a string) bool { return strings.HasPrefix(a, "-retry-join-wan") }), "-restore="+archive)
		s.between("1", "2", s.net.Cut)
		s.up("1s1")
		time.Sleep(3 * time.Second)
		s.expect("before the site has dialed", "1s1", "web.service.dc2", "SERVFAIL")
		time.Sleep(5 * time.Second)
		s.expect("when the other site has", "1s1", "web.service.dc3", "NOERROR 10.9.0.3")
		s.expect("when the other site has", "1s1", "web.service.dc2", "SERVFAIL")
		s.between("1", "2", s.net.Heal)
		time.Sleep(20 * time.Second)
		s.expect("afterwards", "1s1", "web.service.dc2", "NOERROR 10.9.0.2")
		s.expect("afterwards", "1s1", "web.service.dc9", "NXDOMAIN")
	})
}

// TestRestoredClusterAwaitsSitesOnce checks that all its servers wait when it forms, and that a later start does not.
func TestRestoredClusterAwaitsSitesOnce(t *testing.T) {
	t.Parallel()
	withLinks(t, "1s1 1s2 1s3 2s1", map[string]string{"2": "1s1"}, func(s *sites) {
		s.placeEverywhere()
		hub, archive := []string{"1s1", "1s2", "1s3"}, s.archive("1s1")
		s.down(hub...)
		for _, key := range hub {
			n := s.nodes[key]
			n.end.Wait()
			mustSucceed(s.t, os.RemoveAll(n.dir))
			n.args = slices.DeleteFunc(n.args, func(a string) bool { return strings.HasPrefix(a, "-retry-join-wan") })
		}
		s.nodes["1s1"].args = append(s.nodes["1s1"].args, "-restore="+archive)
		s.between("1", "2", s.net.Cut)
		s.up(hub...)
		time.Sleep(5 * time.Second)
		s.expect("before the site has dialed", "1s1 1s2 1s3", "web.service.dc2", "SERVFAIL")
		s.between("1", "2", s.net.Heal)
		time.Sleep(20 * time.Second)
		s.down("1s2")
		s.up("1s2")
		time.Sleep(5 * time.Second)
		s.expect("after a restart", "1s2", "web.service.dc9", "NXDOMAIN")
	})
}

// TestForgottenSiteDialsAgain checks that a site which was forgotten stays out, and that the advice brings it back.
func TestForgottenSiteDialsAgain(t *testing.T) {
	t.Parallel()
	withLinks(t, "1s1 2s1", map[string]string{"2": "1s1"}, func(s *sites) {
		hub := s.nodes["1s1"].d.WAN()
		s.between("1", "2", s.net.Cut)
		time.Sleep(3 * time.Minute)
		if err := hub.RemoveDatacenter("dc2"); err != nil {
			s.t.Fatal(err)
		}
		s.between("1", "2", s.net.Heal)
		time.Sleep(time.Minute)
		links := hub.Links()
		if len(links) != 1 || len(hub.Datacenters()) != 1 || !strings.Contains(links[0].Problem, "was forgotten") {
			s.t.Fatalf("the hub has the datacenters %v and the links %+v", hub.Datacenters(), links)
		}
		_, advice, _ := strings.Cut(links[0].Problem, "join -wan ")
		addr, _, _ := strings.Cut(advice, `"`)
		addr = strings.Trim(addr, "'") // as the shell does
		if _, err := hub.Join(s.t.Context(), []string{addr}); err != nil {
			s.t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		s.placeEverywhere()
		s.allReach("after the join")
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
	synctest.Test(t, func(t *testing.T) {
		s := &sites{cluster: newCluster(t)}
		keys := []string{"1s1", "2s1", "3s1"}
		for _, key := range keys {
			s.add(spec{key: key, server: true, expect: 1, flags: []string{"-datacenter=dc" + key[:1], "-retry-join-wan=1s1"}})
		}
		s.between("1", "", func(a, b string) {
			s.net.SetRule(a, b, memnet.Rule{Delay: time.Millisecond, NoPackets: both})
			s.net.SetRule(b, a, memnet.Rule{Delay: time.Millisecond, NoPackets: true})
		})
		s.between("2", "3", s.net.Cut)
		s.up(keys...)
		time.Sleep(10 * time.Second)
		s.placeEverywhere()
		s.allReach("at the start")
		time.Sleep(5 * time.Minute)
		s.allReach("after five minutes")
		for _, n := range s.running(true) {
			if failed := n.logs.FilterMessageSnippet("member-failed").Len(); failed > 0 {
				t.Errorf("%s has reported %d failed servers", n.key, failed)
			}
			if warned := n.logs.FilterMessageSnippet("UDP probes failed").Len(); warned > 4 {
				t.Errorf("%s has warned %d times of failed probes", n.key, warned)
			}
		}
		if got, err := s.nodes["1s1"].d.WAN().Ping(t.Context(), "2s1.dc2"); err != nil {
			t.Errorf("the hub's ping took %v: %v", got, err)
		}
	})
}

// TestAdvertisedPort lets other datacenters reach a server at its server port only.
func TestAdvertisedPort(t *testing.T) {
	t.Parallel()
	hcl := func(key string) string {
		return map[string]string{"2s1": "advertise_addr_wan = \"10.0.0.2:18300\"\nports { server = 18300 }"}[key] +
			fmt.Sprintf("\nencrypt = %q", firstKey)
	}
	withSites(t, "1s1 2s1", hcl, func(s *sites) {
		s.net.CutPort(s.nodes["1s1"].ip, s.nodes["2s1"].ip, 8302)
		s.placeEverywhere()
		for _, when := range []string{"at the start", "after a restart"} {
			time.Sleep(15 * time.Second)
			s.allReach(when)
			s.allAlive(when)
			s.down("1s1")
			s.up("1s1")
		}
	})
}

// TestReturnBehindRestartedHub brings a server back whose leave only a third datacenter remembers.
func TestReturnBehindRestartedHub(t *testing.T) {
	t.Parallel()
	withLinks(t, "1s1 2s1 3s1", map[string]string{"3": "1s1"}, func(s *sites) {
		mustSucceed(s.t, s.leave(s.nodes["3s1"]))
		time.Sleep(10 * time.Second)
		s.down("1s1")
		s.up("1s1")
		time.Sleep(10 * time.Second)
		s.up("3s1")
		time.Sleep(3 * time.Second)
		s.allAlive("after its return")
	})
}
