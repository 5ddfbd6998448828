package keys_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/tlsx"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func TestKeyClosesPort(t *testing.T) {
	withSites(t, "1s1 1c1 2s1", firstKey, func(s site) {
		s.Now("the port", s.grants("1s1 2s1", "", ""), s.grants("1s1 2s1", lab.SecondKey, ""), s.grants("1s1 2s1", lab.FirstKey, everything))
		s.Now("the status", s.reports("1c1", "server-port-open", ""), s.reports("1c1", "gossip-unencrypted", ""))
	})
}

func TestClusterWithoutKeySaysSo(t *testing.T) {
	withSites(t, "1s1 1c1", nil, func(s site) {
		s.Now("the port", s.grants("1s1", "", everything))
		s.Now("the status", s.reports("1s1", "gossip-unencrypted", `encrypt = "`), s.reports("1c1", "gossip-unencrypted", `encrypt = "`))
	})
}

func TestRestartedServerIsNeverOpen(t *testing.T) {
	withSites(t, "1s1 1s2 1s3 1c1 2s1", firstKey, func(s site) {
		s.Down("1s2", "1c1", "2s1")
		s.Down("1s1")
		s.Up("1s1")
		s.Consistently(5*time.Second, "the server has restarted beside failed members", s.grants("1s1", "", ""))
		s.Up("1s2", "1c1", "2s1")
		s.Eventually(time.Minute, "all have returned", s.works, s.grants("1s1 1s2 2s1", "", ""))
	})
}

func TestOldMembersKeepPortOpen(t *testing.T) {
	withSites(t, "1s1 1s2 1s3 1c1 1c2 2s1", firstKey, func(s site) {
		const open = "server-port-open"
		s.passAsOld("1c2")
		s.Eventually(5*time.Second, "an old client agent", s.grants("1s1 1s3", "", "calls names"), s.grants("2s1", "", ""),
			s.reports("1c1", open, "client agents: 1c2"), s.reports("2s1", open, "forwarded from there to dc2"))
		s.Down("1c2")
		s.Consistently(20*time.Second, "it has failed", s.grants("1s1", "", "calls names"))
		harness.Good(s.request("1s1", "PUT /v1/agent/force-leave/1c2"))(s.T)
		s.Eventually(5*time.Second, "it is removed", s.grants("1s1 1s3", "", ""), s.reports("1c1", open, ""), s.reports("2s1", open, ""))
		s.passAsOld("1s2")
		s.Eventually(5*time.Second, "an old server", s.grants("1s1", "", everything), s.grants("2s1", "", "calls names"),
			s.reports("1c1", open, "servers: 1s2"), s.reports("2s1", open, "datacenters: dc1"))
		s.Must(s.Stop(s.Nodes["1s2"]))
		s.Up("1s2")
		s.Eventually(lab.Recovery, "it is upgraded", s.grants("1s1 1s2 1s3 2s1", "", ""), s.works)
	})
}

// The removed server still answers at its server port, so the others go on calling it.
func TestRemovedOldServerKeepsNothingOpen(t *testing.T) {
	withSites(t, "1s1 1s2 1s3 1c1", firstKey, func(s site) {
		s.passAsOld("1s3")
		for _, other := range []string{"1s1", "1s2", "1c1"} {
			for _, port := range []uint16{8301, 8302} {
				s.Net.CutPort(s.Nodes["1s3"].IP, s.Nodes[other].IP, port)
				s.Net.CutPort(s.Nodes[other].IP, s.Nodes["1s3"].IP, port)
			}
		}
		s.Now("it is a member", s.grants("1s1", "", everything))
		s.remove("1s3")
		s.Now("it is removed", s.grants("1s1 1s2", "", ""))
	})
}

func TestWANPoolWithoutKeyIsReported(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		s := site{lab.NewSites(t, "1s1", nil)}
		harness.Write(t, filepath.Join(s.Nodes["1s1"].Dir(), "serf", "local.keyring"), fmt.Sprintf("[%q]", lab.FirstKey))
		s.Launch()
		s.Now("the status", s.reports("1s1", "gossip-unencrypted", "everybody"))
	})
}

func TestWANKeyAllowsNoRaft(t *testing.T) {
	t.Parallel()
	const wanKey = "V0FOLWtleS1vZi1ib3RoLXNpdGVzLTAxMjM0NTY3ODk="
	lab.Bubble(t, func(t *testing.T) {
		s := site{lab.NewSites(t, "1s1 1c1 2s1", nil)}
		for key, lanKey := range map[string]string{"1s1": lab.FirstKey, "1c1": lab.FirstKey, "2s1": lab.SecondKey} {
			dir := filepath.Join(s.Nodes[key].Dir(), "serf")
			harness.Write(t, filepath.Join(dir, "local.keyring"), fmt.Sprintf("[%q]", lanKey))
			if s.Nodes[key].Server {
				harness.Write(t, filepath.Join(dir, "remote.keyring"), fmt.Sprintf("[%q]", wanKey))
			}
		}
		s.Launch()
		s.PlaceEverywhere()
		s.Eventually(lab.Recovery, "the sites work", s.works)
		s.Now("the port", s.grants("1s1 2s1", wanKey, "calls names"), s.grants("1s1", lab.SecondKey, ""), s.grants("1s1", lab.FirstKey, everything))
	})
}

func TestWANWithoutUDP(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		s := site{lab.NewSites(t, "1s1 1c1 2s1", firstKey)}
		a, b := s.Nodes["1s1"], s.Nodes["2s1"]
		s.Net.CutPackets(a.IP, b.IP, 8302)
		s.Net.CutPackets(b.IP, a.IP, 8302)
		s.Launch()
		s.PlaceEverywhere()
		s.Eventually(lab.Recovery, "the sites work", s.works)
		isAlive := func() error {
			m, _ := a.Pools.WAN().Member("2s1.dc2")
			return lab.Unless(m.Status == gossip.StatusAlive, "dc2's server is %s, want it alive", m.Status)
		}
		s.Consistently(time.Minute, "gossip is tunneled", isAlive)
		s.Now("the port", s.works, s.grants("1s1 2s1", "", ""))
		s.passAsOld("2s1")
		s.Eventually(lab.Recovery, "an old peer shows itself", s.grants("1s1", "", "calls names"), s.works)
	})
}

func TestClientWithBlockedGossipRestarts(t *testing.T) {
	withSites(t, "1s1 1c1", firstKey, func(s site) {
		server, client := s.Nodes["1s1"], s.Nodes["1c1"]
		s.Net.CutPort(client.IP, server.IP, 8301)
		s.Net.CutPort(server.IP, client.IP, 8301)
		s.Must(s.Stop(client))
		s.Up("1c1")
		s.Eventually(lab.Recovery, "it uses its saved server", s.works)
	})
}

// withCertificates returns the settings of agents with a key and certificates.
func withCertificates(t *testing.T) func(key string) string {
	ca, caPEM := lab.LongAuthority(t)
	return func(key string) string {
		role := tlsx.Client
		if strings.Contains(key, "s") {
			role = tlsx.Server
		}
		return lab.Secure(t, ca, caPEM, role, "dc"+key[:1])
	}
}

func TestKeyStandsInForVerifyIncoming(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		const all, servers = "1s1 2s1 1c1", "1s1 2s1"
		s := site{lab.NewSites(t, all, withCertificates(t))}
		s.Launch()
		s.PlaceEverywhere()
		s.Eventually(lab.Recovery, "the sites work", s.works)
		s.Now("the key replaces no certificate", s.grants(servers, lab.FirstKey, "raft"))
		s.underLoad(func() {
			s.reload(all, "tls { defaults { verify_incoming = false } }")
			s.Now("without verify_incoming", s.grants(servers, "", ""), s.grants(servers, lab.FirstKey, everything))
			s.pass(grace)
			s.reload(all, "tls { defaults { verify_incoming = true } }")
			s.pass(grace)
		})
		role := s.Nodes["1c1"].Pools.Servers()[s.Nodes["1s1"].ID].Key
		s.Now("with verify_incoming again", func() error { return lab.Unless(role == gossip.HasKey, "the server's tag is %q", role) })
	})
}
