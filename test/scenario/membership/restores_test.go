package membership_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// staysApart holds if the spare and production list no member of each other.
func (s *site) staysApart() lab.Look {
	return func() error {
		m, _ := s.Nodes["c1"].Pools.LAN().Member(s.Nodes["spare"].Name)
		size := s.Nodes["spare"].Pools.LAN().Size()
		return lab.Unless(size == 1 && m.ID != s.Nodes["spare"].ID, "the spare has %d members, and c1 lists %+v; want it alone", size, m)
	}
}

func TestSpareStaysAlone(t *testing.T) {
	t.Parallel()
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers, " servers"), func(t *testing.T) {
			t.Parallel()
			withSite(t, byHand, servers, func(s *site) {
				s.addServer("spare", 1)
				s.restoreAtStart("spare", s.backup())
				s.Up("spare")
				s.Consistently(90*time.Second, "the backup is tested", s.staysApart())
				s.Now("the spare has the data", s.reads("spare", "old"), s.gives("spare"), s.reports("spare", "restored-beside-cluster", "fra1"))
				s.restart("spare")
				s.Consistently(30*time.Second, "the spare has restarted", s.staysApart())
				s.Now("the report is back", s.reports("spare", "restored-beside-cluster", "fra1"))
			})
		})
	}
}

// The spare has the server's files and identity, and so the gossip key.
func TestEnrolledSpareStaysAlone(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{enrolled}, 1, func(s *site) {
		original, spare := s.Nodes["fra1"], s.Add(lab.Spec{Key: "spare", Name: "fra1", Server: true})
		s.Must(lab.CopyDisk(original.IdentityDir(), spare.IdentityDir()))
		spare.Args = append(slices.Clone(original.Args), fmt.Sprintf("-hcl=identity_dir = %q", spare.IdentityDir()))
		s.restoreAtStart("spare", s.backup())
		s.Up("spare")
		s.Consistently(90*time.Second, "the backup is tested", s.staysApart())
		s.Now("both have their data", s.writes("c1", "new"), s.reads("spare", "old"), s.reads("fra1", "new"))
	})
}

func TestSpareRestoresByCommand(t *testing.T) {
	t.Parallel()
	for _, age := range []time.Duration{time.Second, 2 * time.Minute} {
		t.Run(fmt.Sprint("after ", age), func(t *testing.T) {
			t.Parallel()
			withSite(t, byHand, 1, func(s *site) {
				s.addServer("spare", 1)
				s.Up("spare")
				s.pass(age)
				s.restoreByCommand("spare", s.backup())
				s.Consistently(70*time.Second, "the backup is tested", s.staysApart())
				s.Now("the spare has the data", s.reads("spare", "old"), s.reports("spare", "restored-beside-cluster", "fra1"))
			})
		})
	}
}

func TestSpareHasServersName(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 1, func(s *site) {
		s.addServer("spare", 1).Name = "fra1"
		s.restoreAtStart("spare", s.backup())
		s.Now("production goes on", s.writes("c1", "new"))
		s.Up("spare")
		s.Eventually(lab.Recovery, "the spare leads", s.reads("spare", "old"))
		s.Consistently(5*time.Second, "the backup is tested", s.staysApart())
		s.Down("fra1")
		s.Consistently(time.Minute, "the server reboots", s.staysApart())
		s.Up("fra1")
		s.Eventually(lab.Recovery, "the client agent is with production", s.reads("c1", "new"), s.staysApart())
	})
}

// The client agent that is cut off lists no live server, so its list alone would allow a ping.
func TestSpareMeetsCutOffClient(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{plain}, 1, func(s *site) {
		s.addClient("c2", "fra1")
		s.Up("c2")
		s.Eventually(lab.Recovery, "both are registered", s.gives("fra1", "c1", "c2"))
		s.addServer("spare", 1)
		s.restoreAtStart("spare", s.backup())
		s.Net.Cut(s.Nodes["c1"].IP, s.Nodes["fra1"].IP)
		s.Net.Cut(s.Nodes["c1"].IP, s.Nodes["c2"].IP)
		s.Net.Cut(s.Nodes["spare"].IP, s.Nodes["fra1"].IP)
		s.Eventually(time.Minute, "c1 is cut off", s.lists("c1", "fra1", gossip.StatusFailed))
		s.Up("spare")
		s.Consistently(90*time.Second, "the backup is tested", s.staysApart())
	})
}

// wantFollowed waits until the client agent uses the restored data, and the restored server gives out its service.
func (s *site) wantFollowed(server string) {
	s.T.Helper()
	s.Eventually(time.Minute, "the client agent follows", s.reads("c1", "old"), s.writes("c1", "restored"))
	s.Eventually(lab.Recovery, "its service is back", s.reads(server, "restored"), s.gives(server, "c1"))
}

func TestOnlyServerIsRestoredElsewhere(t *testing.T) {
	t.Parallel()
	for _, gap := range []time.Duration{0, time.Minute} {
		t.Run(fmt.Sprint("after ", gap), func(t *testing.T) {
			t.Parallel()
			withSite(t, byHand, 1, func(s *site) {
				s.addServer("new1", 1)
				s.restoreAtStart("new1", s.backup())
				s.Down("fra1")
				s.pass(gap)
				s.Up("new1")
				s.wantFollowed("new1")
			})
		})
	}
}

func TestOnlyServerIsRestoredByCommand(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 1, func(s *site) {
		backup := s.backup()
		s.Down("fra1")
		s.addServer("new1", 1)
		s.Up("new1")
		s.pass(15 * time.Second)
		s.restoreByCommand("new1", backup)
		s.wantFollowed("new1")
	})
}

// A restore brings nodes that the server has never had a chance to see, however long it has run.
func TestClientFollowsLateRestore(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{plain}, 1, func(s *site) {
		s.addServer("new1", 1)
		s.Up("new1")
		s.pass(2 * time.Minute)
		backup := s.backup()
		s.Down("fra1")
		s.restoreByCommand("new1", backup)
		s.wantFollowed("new1")
	})
}

// The spare has created the data, which have since moved to another cluster.
func TestFirstClusterAsSpareStaysAlone(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{plain}, 1, func(s *site) {
		s.addServer("spare", 1)
		s.Up("spare")
		s.Settle("spare")
		s.restoreByCommand("fra1", s.backupOf("spare"))
		s.Eventually(lab.Recovery, "production has the data", s.gives("fra1", "c1"), s.staysApart())
		s.restoreByCommand("spare", s.backup())
		s.Consistently(70*time.Second, "the backup is tested", s.staysApart())
	})
}

func TestOnlyServerIsRestoredAtNewAddress(t *testing.T) {
	t.Parallel()
	withSite(t, allKinds, 1, func(s *site) {
		s.restoreAtStart("fra1", s.backup())
		s.Down("fra1")
		s.wipe("fra1")
		s.Move(s.Nodes["fra1"], "")
		s.pass(15 * time.Second)
		s.Up("fra1")
		s.wantFollowed("fra1")
	})
}

func TestServersAreRestoredInPlace(t *testing.T) {
	t.Parallel()
	withSite(t, allKinds, 3, func(s *site) {
		s.restoreAtStart("fra1", s.backup())
		s.stop(threeServers...)
		s.wipe(threeServers...)
		s.Up(threeServers...)
		s.wantFollowed("fra1")
	})
}

func TestServersAreRestoredOnMachinesToJoin(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 3, func(s *site) {
		s.addReplacements()
		s.restart("c1", "-retry-join=new1", "-retry-join=new2", "-retry-join=new3")
		s.Eventually(lab.Recovery, "the client agent is back", s.reads("c1", "old"))
		s.restoreAtStart("new1", s.backup())
		s.Down(threeServers...)
		s.pass(25 * time.Second)
		s.Up(newServers...)
		s.wantFollowed("new1")
	})
}

// The new servers know only each other, and have nothing left to gossip when the leader pings the client agent.
func TestServersAreRestoredElsewhere(t *testing.T) {
	t.Parallel()
	withSite(t, byHand, 1, func(s *site) {
		s.addReplacements()
		s.restoreAtStart("new1", s.backup())
		s.Down("fra1")
		s.Up(newServers...)
		s.wantFollowed("new1")
	})
}

// The client agent meets the successor while its gossip still lists the lost server as alive.
func TestRestoreOutrunsGossip(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{plain}, 1, func(s *site) {
		s.addServer("new1", 1, "c1")
		s.restoreAtStart("new1", s.backup())
		s.Down("fra1")
		s.Up("new1")
		s.wantFollowed("new1")
	})
}

// TestManyClientsFollowRestore logs how long the last of 99 client agents takes to follow, to compare releases.
func TestManyClientsFollowRestore(t *testing.T) {
	harness.Long(t, "starts 100 agents")
	harness.Heavy(t)
	for _, gap := range []time.Duration{0, time.Minute} {
		t.Run(fmt.Sprint("after ", gap), func(t *testing.T) {
			withSite(t, []setup{plain}, 1, func(s *site) {
				for i := 2; i < 100; i++ {
					s.Up(s.addClient(fmt.Sprint("c", i), "fra1").Key)
				}
				s.Settle()
				s.addServer("new1", 1)
				s.restoreAtStart("new1", s.backup())
				s.Down("fra1")
				s.pass(gap)
				s.Up("new1")
				began := time.Now()
				s.Eventually(lab.Recovery, "all client agents follow", func() error {
					for _, n := range s.Running(false) {
						if inUse := n.Pools.ServersInUse(); len(inUse) != 1 || inUse[0].Name != "new1" {
							return fmt.Errorf("%s uses the servers %v, want new1", n.Key, inUse)
						}
					}
					return nil
				})
				s.T.Logf("all client agents have followed after %v", time.Since(began).Round(time.Second/10))
				s.Eventually(lab.Recovery, "all services are healthy", func() error {
					body, err := s.request("new1", "GET /v1/health/service/web?passing")
					got := strings.Count(body, `"CheckID":"serfHealth"`)
					return errors.Join(err, lab.Unless(got == 99, "web has %d passing instances, want 99", got))
				})
			})
		})
	}
}
