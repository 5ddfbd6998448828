package membership_test

import (
	"strings"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// federate adds the datacenter ams with its server ams1.
func (s *site) federate() {
	if s.fleet != nil {
		s.fleet.Enrol("ams1", trust.NewDatacenter, "ams")
		return
	}
	n := s.addServer("ams1", 1)
	n.Args = append(n.Args, "-datacenter=ams", "-retry-join-wan=fra1", `-hcl=primary_datacenter = "fra"`)
	s.Up("ams1")
}

// includes holds if an answer, stale or not, has or lacks the address of a machine.
func (s *site) includes(at, name, machine string, want bool) lab.Look {
	return func() error {
		got := s.Nodes[at].Ask(name) + " "
		return lab.Unless(strings.Contains(got, s.Nodes[machine].IP+" ") == want, "%s at %s is %q, want %s: %t", name, at, got, machine, want)
	}
}

func TestOnlyServerLeavesBesideClient(t *testing.T) {
	t.Parallel()
	withSite(t, allKinds, 1, func(s *site) {
		s.must("fra1", `PUT /v1/agent/service/register {"Name": "own"}`)
		s.federate()
		kept := s.includes("ams1", "web.service.fra", "c1", true)
		s.Eventually(time.Minute, "ams has the site's names", kept, s.includes("ams1", "own.service.fra", "fra1", true))
		reply := s.must("fra1", "PUT /v1/agent/leave")
		s.stop("fra1")
		s.Consistently(2*time.Minute, "the server has left "+reply, kept, s.includes("c1", "web.service", "c1", true),
			s.includes("ams1", "own.service.fra", "fra1", false))
		s.Now("it is still a member", s.lists("c1", "fra1", gossip.StatusFailed))
		s.Up("fra1")
		s.Eventually(lab.Recovery, "the server is back", s.reads("c1", "old"), s.includes("ams1", "own.service.fra", "fra1", true))
	})
}

func TestLastAgentLeavesWithItsSite(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{plain}, 1, func(s *site) {
		s.federate()
		s.Eventually(time.Minute, "ams has the site's names", s.answers("ams1", "web.service.fra", "c1"))
		s.Must(s.Leave(s.Nodes["c1"]), s.Leave(s.Nodes["fra1"]))
		s.Eventually(10*time.Second, "the site is gone", s.answers("ams1", "consul.service.fra"))
	})
}

func TestSurvivorLeavesBesideReplacements(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 3, func(s *site) {
		s.Down("fra2", "fra3")
		s.pass(5 * time.Second)
		s.addReplacements("fra1")
		s.Up(newServers...)
		s.Eventually(lab.Recovery, "the replacements join", s.lists("new1", "fra1", gossip.StatusAlive))
		s.pass(2 * time.Second)
		s.Must(s.Leave(s.Nodes["fra1"]))
		s.Consistently(time.Minute, "the survivor has left", s.areEmpty(newServers...))
		s.recoverAlone("fra1")
		s.Up("fra1")
		s.Eventually(time.Minute, "the survivor leads", s.reads("c1", "old"), s.reads("new1", "old"))
	})
}

func TestServerLeavesDuringElection(t *testing.T) {
	t.Parallel()
	withSite(t, allKinds, 5, func(s *site) {
		leader, leaving := s.Leader().Key, "fra1"
		if leader == leaving {
			leaving = "fra2"
		}
		s.Down(leader)
		s.Eventually(5*time.Second, "the election begins", func() error {
			id := s.Nodes[leaving].Store.LeaderID()
			return lab.Unless(id != s.Nodes[leader].ID, "%s still follows %s", leaving, leader)
		})
		s.Must(s.Leave(s.Nodes[leaving]))
		s.Eventually(10*time.Second, "the server has left", s.lists("c1", leaving, gossip.StatusLeft))
	})
}
