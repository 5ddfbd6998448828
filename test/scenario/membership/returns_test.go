package membership_test

import (
	"os"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/test/lab"
)

// The only server starts twice without its volume, and founds empty clusters. Then the operator mounts the volume.
func TestClientReturnsFromEmptyCluster(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 1, func(s *site) {
		n := s.Nodes["fra1"]
		id, volume := n.ID, n.Dir()+".volume"
		s.stop("fra1")
		s.Must(os.Rename(n.Dir(), volume))
		for range 2 {
			s.wipe("fra1")
			s.Up("fra1")
			s.Eventually(time.Minute, "the client agent follows", s.writes("c1", "empty"))
			s.Must(s.Leave(s.Nodes["c1"]))
			s.Up("c1")
			s.Eventually(time.Minute, "the client agent has rebooted", s.reads("c1", "empty"))
			s.stop("fra1")
		}
		s.Must(os.RemoveAll(n.Dir()), os.Rename(volume, n.Dir()))
		n.ID = id
		s.Up("fra1")
		s.Eventually(lab.Recovery, "the client agent has returned", s.reads("c1", "old"), s.gives("fra1", "c1"))
	})
}

// Replacements that have never met the survivor found an empty cluster. Then the operator recovers the survivor.
func TestClientReturnsToRecoveredSurvivor(t *testing.T) {
	t.Parallel()
	skipUnderRace(t)
	withSite(t, byHand, 3, func(s *site) {
		s.Down("fra2", "fra3")
		s.stop("fra1")
		s.pass(time.Minute)
		s.Up(s.addServer("new1", 1, "c1").Key)
		s.Eventually(time.Minute, "the client agent follows", s.writes("c1", "empty"))
		s.stop("new1")
		s.recoverAlone("fra1")
		s.Up("fra1")
		s.Eventually(time.Minute, "the client agent has returned", s.reads("c1", "old"), s.gives("fra1", "c1"))
	})
}

// The lost server is switched on with its outdated data, beside its replacement or while that reboots.
func TestRepairedServerTakesNoClientBack(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ restoredAtStart, restoredByCommand, startsBeside bool }{
		"restored at the start": {restoredAtStart: true},
		"restored by command":   {restoredByCommand: true},
		"empty":                 {startsBeside: true},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, byHand, 1, func(s *site) {
				backup := s.backup()
				if s.addServer("new1", 1, "c1"); tt.restoredAtStart {
					s.restoreAtStart("new1", backup)
				}
				s.Down("fra1")
				s.pass(10 * time.Second)
				s.Up("new1")
				s.Eventually(time.Minute, "the client agent follows", s.writes("c1", "new"))
				if tt.restoredByCommand {
					s.restoreByCommand("new1", backup)
					s.Eventually(time.Minute, "after the restore", s.writes("c1", "new"))
				}
				if tt.startsBeside {
					s.Up("fra1")
				}
				apart := s.areApart([]string{"c1"}, []string{"fra1"})
				s.pass(time.Minute)
				s.Down("new1")
				if s.pass(10 * time.Second); !tt.startsBeside {
					s.Up("fra1")
				}
				s.Consistently(time.Minute, "the new server reboots", apart)
				s.Up("new1")
				s.Eventually(time.Minute, "the client agent has the new data", s.reads("c1", "new"), apart)
			})
		})
	}
}

// The operator has founded an empty cluster. After a power cut, the lost server is switched on too, and starts first.
func TestPowerCutTakesNoClientBack(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 1, func(s *site) {
		s.addServer("new1", 1, "c1")
		s.Down("fra1")
		s.pass(10 * time.Second)
		s.Up("new1")
		s.Eventually(time.Minute, "the client agent follows", s.writes("c1", "new"))
		s.pass(2 * time.Minute)
		s.Down("c1", "new1")
		s.pass(time.Minute)
		s.Up("fra1", "c1")
		apart := s.areApart([]string{"c1"}, []string{"fra1"})
		s.Consistently(30*time.Second, "the new server is still off", apart)
		s.Up("new1")
		s.Eventually(time.Minute, "the client agent has the new data", s.reads("c1", "new"), s.gives("new1", "c1"), apart)
	})
}

// A server loses its power just after it has bootstrapped, and the others found their cluster with a fourth server.
func TestInterruptedFounderJoinsTheOthers(t *testing.T) {
	t.Parallel()
	skipUnderRace(t)
	lab.Bubble(t, func(t *testing.T) {
		s := &site{Cluster: lab.NewCluster(t), setup: plain}
		keys := []string{"fra1", "fra2", "fra3", "fra4"}
		for i, key := range keys {
			s.addServer(key, 3, keys...)
			for _, other := range keys[:i] {
				s.Path(key, other, lab.Path{RoundTrip: 40 * time.Millisecond})
			}
		}
		s.Up(keys[:3]...)
		var founder string
		for began := time.Now(); founder == ""; s.pass(time.Millisecond) {
			s.Must(lab.Unless(time.Since(began) < time.Minute, "no server has bootstrapped"))
			for _, key := range keys[:3] {
				if len(s.raftServers(key)) > 0 {
					founder = key
				}
			}
		}
		for _, key := range keys {
			s.Net.Reset(s.Nodes[founder].IP, s.Nodes[key].IP)
		}
		s.Down(founder)
		s.Up("fra4")
		s.Eventually(3*time.Minute, "the others have formed", s.writes("fra4", "new"))
		s.Up(founder)
		s.Eventually(time.Minute, "the founder has joined", s.reads(founder, "new"), s.lists("fra4", founder, gossip.StatusAlive))
	})
}

// The kernel of a frozen machine accepts connections, and no reply follows.
func TestFrozenMemberDelaysNoJoin(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{plain}, 1, func(s *site) {
		ip := s.loseMachine()
		s.stop("c1", "fra1")
		host := s.Net.Host(ip)
		host.Up()
		frozen, err := host.Listen(s.T.Context(), ip+":8301")
		s.Must(err)
		defer frozen.Close()
		for key, unused := range map[string]string{"fra1": "10.0.0.200", "c1": "10.0.0.201"} {
			s.Nodes[key].AwaitExit()
			s.Move(s.Nodes[key], unused)
		}
		s.Up("fra1", "c1")
		s.Eventually(time.Second, "retry_join has led to the server", s.lists("c1", "fra1", gossip.StatusAlive))
	})
}
