package membership_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// withStaging runs test when a second cluster with the site's datacenter name has run beside it for a while. Its server is st1, and its
// client agent sc1. It shares the gossip key and the tokens of a site by hand.
func withStaging(t *testing.T, setups []setup, test func(*site)) {
	t.Parallel()
	withSite(t, setups, 1, func(s *site) {
		s.addServer("st1", 1)
		s.addClient("sc1", "st1")
		s.Up("st1", "sc1")
		s.Eventually(lab.Recovery, "staging runs", s.writes("sc1", "staging"), s.answers("st1", "web.service", "sc1"))
		s.pass(10 * time.Second)
		test(s)
	})
}

// areApart holds if no running agent of one group lists an agent of the other as alive, in either pool.
func (s *site) areApart(one, other []string) lab.Look {
	lacks := func(at, key string) (err error) {
		if n := s.Nodes[at]; n.Agent != nil {
			for _, m := range slices.Concat(n.Pools.Members(false), n.Pools.Members(true)) {
				isListed := m.Tags["id"] == s.Nodes[key].ID && m.Status == int(gossip.StatusAlive)
				err = errors.Join(err, lab.Unless(!isListed, "%s lists %s as the live member %s", at, key, m.Name))
			}
		}
		return err
	}
	return func() (err error) {
		for _, a := range one {
			for _, b := range other {
				err = errors.Join(err, lacks(a, b), lacks(b, a))
			}
		}
		return err
	}
}

// wantApart checks that both clusters keep their agents, data and answers. further are more client agents of staging.
func (s *site) wantApart(further ...string) {
	s.T.Helper()
	clients := append(further, "sc1")
	whole := lab.All(s.reads("c1", "old"), s.gives("c1", "c1"), s.reads(clients[0], "staging"), s.answers("sc1", "web.service", clients...))
	apart := s.areApart([]string{"fra1", "c1"}, append(slices.Clone(clients), "st1"))
	// An answer from before an outage lacks the stale mark for so long, and would pass for a recovery.
	s.Consistently(lab.Freshness, "the former answers age", apart)
	s.Eventually(time.Minute, "both clusters work", func() error {
		s.Must(apart())
		return whole()
	})
	s.Consistently(70*time.Second, "the clusters stay apart", whole, apart)
}

// setRetryJoin replaces the retry_join of a machine, for its next start.
func (s *site) setRetryJoin(key string, items ...string) {
	n := s.Nodes[key]
	n.Args = slices.DeleteFunc(n.Args, func(arg string) bool { return strings.HasPrefix(arg, "-retry-join=") })
	for _, item := range items {
		n.Args = append(n.Args, "-retry-join="+item)
	}
}

// loseMachine adds the client agent w to the site, and switches it off. It returns its address.
func (s *site) loseMachine() string {
	if s.fleet != nil {
		s.fleet.Enrol("w", trust.Client, "fra")
	} else {
		s.Up(s.addClient("w", "fra1").Key)
	}
	s.Eventually(lab.Recovery, "w has joined", s.gives("fra1", "c1", "w"), s.lists("c1", "w", gossip.StatusAlive))
	s.pass(5 * time.Second)
	s.Down("w")
	s.Nodes["w"].AwaitExit()
	return s.Nodes["w"].IP
}

func TestReusedAddress(t *testing.T) {
	for _, gap := range []time.Duration{0, time.Minute} {
		t.Run(fmt.Sprint("after ", gap), func(t *testing.T) {
			withStaging(t, allKinds, func(s *site) {
				ip := s.loseMachine()
				s.pass(gap)
				s.Move(s.addClient("t", "st1"), ip)
				s.Up("t")
				s.wantApart("t")
			})
		})
	}
}

// The new machine has no cluster by which it could refuse production, and production gossips about its own restarts.
func TestReusedAddressWaitsForItsServer(t *testing.T) {
	withStaging(t, byHand, func(s *site) {
		ip := s.loseMachine()
		s.stop("st1", "sc1")
		s.Move(s.addClient("t", "st1"), ip)
		s.Up("t")
		s.restart("c1")
		s.restart("fra1")
		s.Consistently(time.Minute, "staging is down", s.areApart([]string{"fra1", "c1"}, []string{"t"}))
		s.Up("st1", "sc1")
		s.wantApart("t")
	})
}

// A cloud derives the host name from the address, so the new machine has both of the dead one's.
func TestReusedAddressAndName(t *testing.T) {
	withStaging(t, byHand, func(s *site) {
		s.loseMachine()
		s.pass(2 * time.Minute)
		s.stop("st1", "sc1")
		s.wipe("w")
		s.setRetryJoin("w", "st1")
		s.Up("w")
		s.Consistently(2*time.Minute, "staging is down", s.areApart([]string{"fra1", "c1"}, []string{"w"}))
		s.Up("st1", "sc1")
		s.wantApart("w")
	})
}

func TestReusedAddressAndReboot(t *testing.T) {
	withStaging(t, allKinds, func(s *site) {
		s.Move(s.addClient("t", "st1"), s.loseMachine())
		s.pass(20 * time.Second)
		s.Up("t")
		s.pass(20 * time.Second)
		s.Down("fra1")
		s.Consistently(time.Minute, "the server reboots", s.areApart([]string{"c1"}, []string{"st1", "sc1", "t"}))
		s.Up("fra1")
		s.wantApart("t")
	})
}

func TestRepointedClientStays(t *testing.T) {
	withStaging(t, byHand, func(s *site) {
		s.setRetryJoin("c1", "st1")
		s.restart("c1")
		s.Eventually(45*time.Second, "the status names the refusal", s.reports("c1", "joins-other-cluster", s.Nodes["st1"].IP))
		s.wantApart()
		s.Down("fra1")
		s.Consistently(time.Minute, "the server reboots", s.areApart([]string{"c1"}, []string{"st1", "sc1"}))
		s.Up("fra1")
		s.wantApart()
	})
}

func TestClientStaysWithOneWrongAddress(t *testing.T) {
	withStaging(t, byHand, func(s *site) {
		s.Must(s.Leave(s.Nodes["c1"]))
		s.setRetryJoin("c1", "st1", "fra1")
		s.Up("c1")
		s.wantApart()
	})
}

// wantMoved waits until c1 belongs to staging, and production has dropped it.
func (s *site) wantMoved() {
	s.T.Helper()
	looks := []lab.Look{s.reads("c1", "staging"), s.gives("st1", "c1", "sc1"), s.areApart([]string{"fra1"}, []string{"c1", "sc1", "st1"})}
	if s.Nodes["fra1"].Agent != nil {
		looks = append(looks, s.gives("fra1"))
	}
	s.Eventually(time.Minute, "the client agent has moved", looks...)
	s.Consistently(time.Minute, "the clusters stay apart", looks...)
}

func TestClientMovesToNeighbour(t *testing.T) {
	for name, prepare := range map[string]func(*site){
		"after a leave": func(s *site) { s.Must(s.Leave(s.Nodes["c1"])) },
		"wiped":         func(s *site) { s.stop("c1"); s.wipe("c1") },
		"after a loss":  func(s *site) { s.Down("fra1"); s.stop("c1") },
	} {
		t.Run(name, func(t *testing.T) {
			withStaging(t, byHand, func(s *site) {
				prepare(s)
				s.setRetryJoin("c1", "st1")
				s.Up("c1")
				s.wantMoved()
			})
		})
	}
}

// A reboot makes a client agent leave. Its retry_join has the address that staging's server has got meanwhile.
func TestRebootedClientStaysWithItsCluster(t *testing.T) {
	withStaging(t, byHand, func(s *site) {
		c1, former := s.Nodes["c1"], s.Nodes["fra1"].IP
		s.setRetryJoin("c1", former)
		s.restart("c1")
		s.pass(10 * time.Second)
		s.stop("fra1", "st1")
		s.rotate("fra1", "st1")
		s.Up("fra1", "st1")
		s.pass(10 * time.Second)
		s.wantApart()
		s.Must(s.Leave(c1))
		s.Net.Cut(c1.IP, s.Nodes["fra1"].IP) // production would find it again
		s.Up("c1")
		s.Consistently(time.Minute, "after the reboot", s.areApart([]string{"c1"}, []string{"st1", "sc1"}))
		s.Now("the status names the refusal", s.reports("c1", "successor-refused", former))

		s.Net.Heal(c1.IP, s.Nodes["fra1"].IP)
		s.must("fra1", "PUT /v1/agent/join/"+c1.IP)
		s.wantApart()
		s.must("c1", "PUT /v1/agent/leave")
		s.stop("c1")
		s.Up("c1")
		s.wantMoved()
	})
}

// The only servers exchange their addresses, which the client agents have in retry_join.
func TestNeighboursExchangeAddresses(t *testing.T) {
	for name, tt := range map[string]struct {
		gap      time.Duration
		powerCut bool
	}{"at once": {}, "after a minute": {gap: time.Minute}, "after a power cut": {gap: time.Minute, powerCut: true}} {
		t.Run(name, func(t *testing.T) {
			withStaging(t, allKinds, func(s *site) {
				if s.fleet == nil {
					s.restart("c1", "-retry-join="+s.Nodes["fra1"].IP)
				}
				s.restart("sc1", "-retry-join="+s.Nodes["st1"].IP)
				s.pass(70 * time.Second)
				if tt.powerCut {
					s.Down("fra1", "st1", "c1", "sc1")
				} else {
					s.stop("fra1", "st1")
				}
				s.rotate("fra1", "st1")
				s.pass(tt.gap)
				if s.Up("st1"); tt.powerCut {
					s.Up("c1", "sc1")
				}
				s.Consistently(tt.gap/2, "staging has started first", s.areApart([]string{"c1"}, []string{"st1", "sc1"}))
				s.Up("fra1")
				s.wantApart()
			})
		})
	}
}

// The remote datacenter remembers the address of the site's server, at which staging's server now listens.
func TestNeighbourStaysOutOfFederation(t *testing.T) {
	withStaging(t, []setup{plain}, func(s *site) {
		s.Up(s.Add(lab.Spec{Key: "ams1", Server: true, Expect: 1, Flags: []string{"-datacenter=ams"}}).Key)
		s.must("ams1", "PUT /v1/agent/join/"+s.Nodes["fra1"].IP+"?wan=1")
		remote := s.answers("ams1", "web.service.fra", "c1")
		s.Eventually(lab.Recovery, "ams has the site's names", remote)
		s.stop("fra1", "st1")
		s.rotate("fra1", "st1")
		s.Up("st1")
		apart := s.areApart([]string{"fra1", "ams1"}, []string{"st1"})
		s.Consistently(2*time.Minute, "staging has the address", apart)
		s.restart("ams1")
		s.Consistently(time.Minute, "ams has restarted", apart)
		s.Up("fra1")
		s.Eventually(time.Minute, "ams has the site's names again", remote, apart)
		s.wantApart()
	})
}

// The remote datacenter goes on trying its retry_join_wan, which leads to staging's server now.
func TestRetryJoinWANLeavesNeighbourAlone(t *testing.T) {
	withStaging(t, []setup{plain}, func(s *site) {
		flags := []string{"-datacenter=ams", "-retry-join-wan=" + s.Nodes["fra1"].IP}
		s.Up(s.Add(lab.Spec{Key: "ams1", Server: true, Expect: 1, Flags: flags}).Key)
		remote := s.answers("ams1", "web.service.fra", "c1")
		s.Eventually(lab.Recovery, "ams has the site's names", remote)
		s.stop("fra1", "st1")
		s.rotate("fra1", "st1")
		s.Up("st1")
		apart := s.areApart([]string{"fra1", "ams1"}, []string{"st1"})
		s.Consistently(2*time.Minute, "staging has the address", apart)
		s.Up("fra1")
		s.Eventually(time.Minute, "ams has the site's names again", remote, apart)
		s.restart("ams1")
		s.Consistently(2*time.Minute, "ams has restarted with its former file", apart)
		s.Now("ams has found the site again", remote)
	})
}

// A server with a new name gets the address that the remote datacenter has in retry_join_wan.
func TestRetryJoinWANMeetsNewServer(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"restored", "empty", "of another datacenter"} {
		t.Run(kind, func(t *testing.T) {
			withSite(t, []setup{plain}, 1, func(s *site) {
				ip := s.Nodes["fra1"].IP
				flags := []string{"-datacenter=ams", "-retry-join-wan=" + ip, `-hcl=service { name = "db" }`}
				s.Up(s.Add(lab.Spec{Key: "ams1", Server: true, Expect: 1, Flags: flags}).Key)
				s.Eventually(lab.Recovery, "ams has the site's names", s.answers("ams1", "web.service.fra", "c1"))
				s.pass(10 * time.Second)
				n := s.addServer("new1", 1)
				switch kind {
				case "restored":
					s.restoreAtStart("new1", s.backup())
				case "of another datacenter":
					n.Args = append(n.Args, "-datacenter=stg")
				}
				s.Down("fra1", "c1")
				s.Nodes["fra1"].AwaitExit()
				s.pass(2 * time.Minute)
				s.Move(n, ip)
				s.Up("new1")
				if kind != "restored" {
					s.Consistently(2*time.Minute, "nobody has joined it", s.areApart([]string{"ams1"}, []string{"new1"}))
					s.Now("the status names the command", s.reports("ams1", "wan-join-fails", "consul join -wan "+ip))
					s.must("ams1", "PUT /v1/agent/join/"+ip+"?wan=1")
				}
				s.Eventually(time.Minute, "the datacenters have met", s.answers("new1", "db.service.ams", "ams1"))
			})
		})
	}
}

func TestJoinOfNeighbourIsRefused(t *testing.T) {
	withStaging(t, byHand, func(s *site) {
		for _, pair := range [][2]string{{"fra1", "st1"}, {"c1", "sc1"}, {"c1", "st1"}, {"st1", "c1"}} {
			_, err := s.request(pair[0], "PUT /v1/agent/join/"+s.Nodes[pair[1]].IP)
			if err == nil || !strings.Contains(err.Error(), "belongs to another cluster") {
				s.T.Errorf("the join of %s at %s gives %v, want a refusal", pair[1], pair[0], err)
			}
		}
		s.Down("fra1")
		s.Consistently(time.Minute, "the server reboots right after those joins", s.areApart([]string{"c1"}, []string{"st1", "sc1"}))
		s.Up("fra1")
		s.wantApart()
	})
}

// A new server does not make an old cluster young.
func TestGrowingNeighbourIsNoSuccessor(t *testing.T) {
	withStaging(t, byHand, func(s *site) {
		s.Down("fra1")
		s.pass(20 * time.Second)
		s.Up(s.addServer("st2", 0, "st1").Key)
		s.Eventually(time.Minute, "staging has grown", s.hasVoters("st1", "st2"))
		s.restart("st1", "-retry-join=c1")
		s.restart("st2", "-retry-join=c1")
		s.Consistently(time.Minute, "production is down", s.areApart([]string{"c1"}, []string{"st1", "st2", "sc1"}))
		s.Up("fra1")
		s.wantApart()
	})
}

// An address in retry_join has gone to the other cluster. The new agent may end up in either cluster, but not in both.
func TestNewAgentMeetsBothClusters(t *testing.T) {
	for role, add := range map[string]func(*site){
		"client": func(s *site) { s.add(lab.Spec{Key: "t", Join: []string{"st1", "c1"}}) },
		"server": func(s *site) { s.addServer("t", 0, "st1", "c1") },
	} {
		t.Run(role, func(t *testing.T) {
			withStaging(t, byHand, func(s *site) {
				add(s)
				s.Up("t")
				s.pass(30 * time.Second)
				other := []string{"fra1", "c1"}
				if s.Nodes["t"].Pools.Home() == s.Nodes["fra1"].Pools.Home() {
					other = []string{"st1", "sc1"}
				}
				s.Eventually(time.Minute, "the other cluster has dropped it", s.areApart([]string{"t"}, other))
				s.wantApart()
			})
		})
	}
}

// shownWithoutServers returns how a status describes a server of another cluster. A token that no server can verify learns no name.
func (s *site) shownWithoutServers(key string) string {
	if s.setup == plain {
		return key + " at " + s.Nodes[key].IP
	}
	return "does not follow"
}

func TestSpareJoinsProduction(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 1, func(s *site) {
		s.addServer("spare", 1, "c1")
		s.restoreAtStart("spare", s.backup())
		s.Now("production goes on", s.writes("c1", "new"))
		s.Up("spare")
		apart := s.areApart([]string{"fra1", "c1"}, []string{"spare"})
		s.Consistently(20*time.Second, "the backup is tested", apart)
		s.Now("the spare reports its retry_join", s.reports("spare", "server-joins-other-cluster", s.Nodes["c1"].IP))
		s.Down("fra1")
		s.Consistently(time.Minute, "the server reboots", apart)
		s.Now("the client agent reports the spare", s.reports("c1", "successor-refused", s.shownWithoutServers("spare")))
		s.Up("fra1")
		s.Eventually(time.Minute, "the client agent is with production", s.reads("c1", "new"), apart)
	})
}

// One join on the new server moves all client agents. A join on a client agent moves that one.
func TestPlannedMove(t *testing.T) {
	t.Parallel()
	for _, join := range [][2]string{{"new1", "c1"}, {"c1", "new1"}} {
		t.Run("join on "+join[0], func(t *testing.T) {
			t.Parallel()
			withSite(t, byHand, 1, func(s *site) {
				s.Up(s.addClient("c2", "fra1").Key)
				s.Eventually(lab.Recovery, "both are registered", s.gives("fra1", "c1", "c2"))
				s.addServer("new1", 1)
				s.restoreAtStart("new1", s.backup())
				s.Up("new1")
				s.pass(time.Minute)
				for _, key := range []string{"c1", "c2"} {
					s.must(key, "GET /v1/agent/self") // without servers, an agent accepts only the tokens that it has seen
				}
				s.Must(s.Leave(s.Nodes["fra1"]))
				s.must(join[0], "PUT /v1/agent/join/"+s.Nodes[join[1]].IP)
				s.Eventually(lab.Recovery, "the client agent follows", s.reads("c1", "old"), s.writes("c1", "moved"))
				if join[0] == "c1" {
					s.Eventually(lab.Recovery, "the other one reports the cluster", s.reports("c2", "successor-refused", s.shownWithoutServers("new1")))
					s.must("c2", "PUT /v1/agent/join/"+s.Nodes["new1"].IP)
				}
				s.Eventually(lab.Recovery, "all have moved", s.reads("c2", "moved"), s.gives("new1", "c1", "c2"))
			})
		})
	}
}

// The client agent misses the loss and the restore, or reboots between them.
func TestStoppedClientFollowsRestore(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 1, func(s *site) {
		s.addServer("new1", 1)
		s.restoreAtStart("new1", s.backup())
		s.Down("c1", "fra1")
		s.Nodes["fra1"].AwaitExit()
		s.Move(s.Nodes["new1"], s.Nodes["fra1"].IP)
		s.Up("new1")
		s.pass(10 * time.Minute)
		s.restart("new1")
		s.Up("c1")
		s.wantFollowed("new1")
	})
}

// The snapshot is restored on a temporary server, which hands the data to the reinstalled one.
func TestStoppedClientFollowsWithoutFounder(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 1, func(s *site) {
		s.Must(s.Leave(s.Nodes["c1"]))
		s.addServer("tmp", 1)
		s.restoreAtStart("tmp", s.backup())
		s.Down("fra1")
		s.wipe("fra1")
		s.Up("tmp")
		s.Nodes["fra1"].Args = append(s.Nodes["fra1"].Args, "-bootstrap-expect=0", "-retry-join=tmp")
		s.Up("fra1")
		s.Eventually(time.Minute, "the cluster has grown", s.hasVoters("tmp", "fra1"))
		s.Must(s.Leave(s.Nodes["tmp"]))
		s.Up("c1")
		s.wantFollowed("fra1")
	})
}

func TestRebootedClientFollowsRestore(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 1, func(s *site) {
		s.addServer("new1", 1)
		s.restoreAtStart("new1", s.backup())
		s.Down("fra1")
		s.Must(s.Leave(s.Nodes["c1"]))
		s.Up("c1")
		s.pass(20 * time.Second)
		s.Up("new1")
		s.wantFollowed("new1")
	})
}

// The servers have no retry_join, as in Consul's tutorials.
func TestServersMeetByJoin(t *testing.T) {
	t.Parallel()
	skipUnderRace(t)
	for name, specs := range map[string][]lab.Spec{
		"bootstrap":        {{Bootstrap: true}, {}, {}},
		"bootstrap-expect": {{Expect: 3}, {Expect: 3}, {Expect: 3}},
	} {
		t.Run(name, func(t *testing.T) {
			lab.Bubble(t, func(t *testing.T) {
				s := &site{Cluster: lab.NewCluster(t), setup: plain}
				for i, spec := range specs {
					spec.Key, spec.Server = threeServers[i], true
					s.add(spec)
				}
				s.addClient("c1")
				s.Up(s.Order...)
				s.pass(5 * time.Second)
				for _, join := range [][2]string{{"c1", "fra3"}, {"fra2", "fra3"}, {"fra1", "fra2"}} {
					s.must(join[0], "PUT /v1/agent/join/"+s.Nodes[join[1]].IP)
				}
				s.Eventually(time.Minute, "the site has formed", s.hasVoters(threeServers...), s.writes("c1", "old"))
				s.Settle()
				for _, moving := range [][]string{threeServers, {"fra1", "fra2"}} {
					s.stop("fra1", "fra2", "fra3", "c1")
					s.rotate(moving...)
					s.Up("c1", "fra1", "fra2", "fra3")
					s.wantWhole()
				}
			})
		})
	}
}
