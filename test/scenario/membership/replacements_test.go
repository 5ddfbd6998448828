package membership_test

import (
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/test/lab"
)

var newServers = []string{"new1", "new2", "new3"}

// addReplacements defines three empty servers, which join each other and the given machines.
func (s *site) addReplacements(join ...string) {
	for _, key := range newServers {
		s.addServer(key, 3, append(join, newServers...)...)
	}
}

// stopSurvivor loses two servers, lets the replacements meet fra1, and then stops fra1, as a recovery does.
func (s *site) stopSurvivor(replacements ...string) {
	s.T.Helper()
	s.Down("fra2", "fra3")
	s.pass(5 * time.Second) // a leader that has yet to notice the loss would add a replacement
	s.addReplacements("fra1")
	s.Up(replacements...)
	for _, key := range replacements {
		s.Eventually(lab.Recovery, "the replacements join", s.lists(key, "fra1", gossip.StatusAlive))
	}
	s.pass(2 * time.Second)
	s.stop("fra1")
	s.Consistently(45*time.Second, "the survivor is stopped", s.areEmpty(replacements...))
}

func TestReplacementsWaitForRecovery(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 3, func(s *site) {
		s.stopSurvivor("new2", "new3")
		s.Up("new1") // it has the lowest ID, so it coordinates without having met the survivor
		s.Consistently(30*time.Second, "a third replacement has come", s.areEmpty(newServers...))
		for _, at := range []string{"new1", "new2", "c1"} {
			s.Now("the status names the survivor", s.reports(at, "survivor-awaited", "fra1"))
		}
		s.recoverAlone("fra1")
		s.Up("fra1")
		s.Eventually(time.Minute, "the survivor leads", s.hasVoters("fra1", "new1", "new2", "new3"),
			s.reads("c1", "old"), s.reads("new1", "old"), s.gives("new1", "c1"))
	})
}

// Enrolled servers wait for all enrolled ones, unless the operator has lowered bootstrap_expect.
func TestEmptiedServersWaitForRecovery(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{enrolled}, 3, func(s *site) {
		s.Down("fra2", "fra3")
		s.wipe("fra2", "fra3")
		s.pass(5 * time.Second)
		for _, key := range []string{"fra2", "fra3"} {
			s.Nodes[key].Args = append(s.Nodes[key].Args, "-bootstrap-expect=2")
			s.Up(key)
			s.Eventually(lab.Recovery, "the emptied servers join", s.lists(key, "fra1", gossip.StatusAlive))
		}
		s.pass(2 * time.Second)
		s.stop("fra1")
		s.Consistently(time.Minute, "the survivor is stopped", s.areEmpty("fra2", "fra3"))
		s.Now("the status names the survivor", s.reports("fra2", "survivor-awaited", "fra1"))
		s.recoverAlone("fra1")
		s.Up("fra1")
		s.Eventually(time.Minute, "the survivor leads", s.hasVoters(threeServers...), s.reads("c1", "old"))
	})
}

func TestSurvivorStartsAsClient(t *testing.T) {
	t.Parallel()
	for _, datacenter := range []string{"fra", "dc1"} {
		t.Run(datacenter, func(t *testing.T) {
			t.Parallel()
			withSite(t, []setup{plain}, 3, func(s *site) {
				s.stopSurvivor(newServers...)
				survivor := s.Nodes["fra1"]
				undo := s.asClient(survivor)
				s.moveTo("fra1", datacenter, "new1")
				s.Up("fra1")
				s.Consistently(30*time.Second, "the survivor runs as a client agent", s.areEmpty(newServers...))
				s.Now("the status names the survivor", s.reports("new1", "survivor-awaited", "fra1"))
				s.Must(s.Leave(survivor))
				s.Consistently(10*time.Second, "it has stopped", s.areEmpty(newServers...))
				undo()
				s.recoverAlone("fra1")
				survivor.Args = append(survivor.Args, "-retry-join=new1")
				s.Up("fra1")
				s.Eventually(time.Minute, "the survivor leads", s.reads("c1", "old"), s.reads("new1", "old"))
			})
		})
	}
}

func TestForceLeaveEndsTheWait(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{plain}, 3, func(s *site) { // with ACLs, no empty server can verify the token
		s.stopSurvivor(newServers...)
		s.must("new2", "PUT /v1/agent/force-leave/fra1")
		s.Eventually(lab.Recovery, "an empty cluster forms", s.hasVoters(newServers...), s.writes("c1", "new"))
	})
}

func TestRestartEndsTheWait(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 3, func(s *site) {
		s.stopSurvivor(newServers...)
		for _, key := range newServers {
			s.Consistently(3*time.Second, "not all have restarted", s.areEmpty(newServers...))
			s.restart(key)
		}
		s.Eventually(lab.Recovery, "an empty cluster forms", s.hasVoters(newServers...), s.writes("c1", "new"))
	})
}

func TestRestoreEndsTheWait(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 3, func(s *site) {
		backup := s.backup()
		s.stopSurvivor(newServers...)
		s.restart("new2", "-restore="+backup)
		s.Eventually(lab.Recovery, "the backup is restored", s.hasVoters(newServers...), s.reads("c1", "old"))
	})
}

// Client agents still list the dead servers as alive when the new ones arrive.
func TestAllServersAreReplacedAtOnce(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 3, func(s *site) {
		s.Down(threeServers...)
		s.addReplacements("c1")
		s.Up(newServers...)
		s.Eventually(time.Minute, "a cluster forms", s.hasVoters(newServers...), s.writes("c1", "new"), s.gives("new1", "c1"))
	})
}

func TestAllAgentsAreWiped(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 3, func(s *site) {
		all := []string{"c1", "fra3", "fra2", "fra1"}
		s.stop(all...)
		s.wipe(all...)
		s.rotate("fra1", "fra2")
		s.Up(all...)
		s.Eventually(lab.Recovery, "a cluster forms", s.hasVoters(threeServers...), s.writes("c1", "new"), s.gives("fra1", "c1"))
	})
}

func TestOnlyServerIsWiped(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 1, func(s *site) {
		s.stop("fra1")
		s.wipe("fra1")
		s.Up("fra1")
		s.Eventually(time.Minute, "a cluster forms", s.writes("c1", "new"), s.gives("fra1", "c1"))
	})
}

func TestServersAreWipedInTurn(t *testing.T) {
	t.Parallel()
	for name, keepsID := range map[string]bool{"new ID": false, "node_id": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withSite(t, byHand, 3, func(s *site) {
				s.Down("fra2", "fra3")
				s.wipe("fra2", "fra3")
				s.pass(3 * time.Second)
				s.Up("fra2", "fra3")
				s.pass(6 * time.Second)
				s.Down("fra1")
				id := s.Nodes["fra1"].ID
				if s.wipe("fra1"); keepsID {
					s.Nodes["fra1"].ID = id
				}
				s.pass(10 * time.Second)
				s.Up("fra1")
				s.Eventually(time.Minute, "a cluster forms", s.hasVoters(threeServers...), s.writes("c1", "new"), s.gives("fra1", "c1"))
			})
		})
	}
}
