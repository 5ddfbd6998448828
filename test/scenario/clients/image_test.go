package clients_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"consul.internal/daemon"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

func byHand() []security { return []security{plain, secured} }

// addWithoutID is addClient for a machine whose files have no node_id.
func (s *site) addWithoutID(key string) *lab.Node {
	n := s.addClient(key)
	n.ID = ""
	return n
}

// copyDisk gives other machines the data directory of a stopped one.
func (s *site) copyDisk(from *lab.Node, to ...*lab.Node) {
	for _, n := range to {
		s.Must(lab.CopyDisk(from.Dir(), n.Dir()))
	}
}

// supervise is a Look that does what the agent command does when an agent has ended with a Move.
func (s *site) supervise() error {
	for _, n := range s.Running(false) {
		select {
		case <-n.Done():
			move, ok := errors.AsType[*daemon.Move](n.Err())
			if !ok {
				s.T.Fatalf("%s has stopped: %v", n.Key, n.Err())
			}
			s.Must(s.Stop(n), s.StartMoved(n, move))
		default:
		}
	}
	return nil
}

// keepsID returns a Look that an agent runs, and has the given ID in memory and on its disk.
func keepsID(n *lab.Node, id string) lab.Look {
	return func() error {
		select {
		case <-n.Done():
			return errors.Join(errors.New(n.Key+" has stopped"), n.Err())
		default:
		}
		saved, err := os.ReadFile(n.Dir() + "/node-id")
		same := n.Info().NodeID == id && strings.TrimSpace(string(saved)) == id
		return lab.Unless(same, "%s has the ID %s and has saved %q (%v), want %s", n.Key, n.Info().NodeID, saved, err, id)
	}
}

// withOriginal runs test when c1, which has no configured ID, is in DNS.
func withOriginal(t *testing.T, servers int, test func(s *site, original *lab.Node, id string)) {
	withSites(t, byHand(), servers, 0, func(s *site) {
		original := s.addWithoutID("c1")
		s.Up("c1")
		s.Eventually(lab.Recovery, "the first machine", s.serves("fra1", "c1"))
		s.Settle()
		test(s, original, original.Info().NodeID)
	})
}

func TestCopiesJoinBesideTheirOriginal(t *testing.T) {
	withOriginal(t, 3, func(s *site, original *lab.Node, id string) {
		s.Must(s.Stop(original))
		s.copyDisk(original, s.addWithoutID("c2"), s.addWithoutID("c3"))
		s.Up("c1")
		s.Settle()
		s.Up("c2", "c3")
		undisturbed := func() error {
			s.Must(keepsID(original, id)())
			if got := s.Nodes["fra1"].Ask("web.service"); !strings.Contains(got+" ", " "+original.IP+" ") {
				s.T.Fatalf("web is %s, want the original at %s", got, original.IP)
			}
			return nil
		}
		all := s.serves("fra1 c1 c2 c3", "c1", "c2", "c3")
		s.Eventually(lab.Recovery, "the copies", undisturbed, s.supervise, all)
		drawn := s.Nodes["c2"].Info().NodeID
		s.restart("c2")
		s.Eventually(lab.Recovery, "after a restart", all)
		s.Consistently(time.Minute, "after a restart", undisturbed, keepsID(s.Nodes["c2"], drawn), all)
	})
}

// TestCopyLeavesTheOriginalsNode lets a copy that keeps its ID reach the servers that its disk remembers.
func TestCopyLeavesTheOriginalsNode(t *testing.T) {
	withOriginal(t, 1, func(s *site, original *lab.Node, id string) {
		clone := s.addClient("c2")
		clone.ID = id
		s.Must(s.Stop(original))
		s.copyDisk(original, clone)
		s.Up("c1")
		s.Settle()
		store := s.Nodes["fra1"].Store
		before, _ := store.State().Node("c1")
		s.Up("c2")
		s.Consistently(time.Minute, "beside the copy", keepsID(clone, id), s.serves("fra1", "c1"))
		if now, ok := store.State().Node("c1"); !ok || now.ModifyIndex != before.ModifyIndex {
			s.T.Errorf("the node c1 is %+v, want it unchanged: %+v", now, before)
		}
	})
}

func TestMachinesOfOneImageStartTogether(t *testing.T) {
	withOriginal(t, 3, func(s *site, original *lab.Node, _ string) {
		s.Must(s.Leave(original))
		machines := []string{"c2", "c3", "c4", "c5"}
		for _, key := range machines {
			s.copyDisk(original, s.addWithoutID(key))
		}
		s.Up(machines...)
		all := s.serves("fra1 fra2 fra3", machines...)
		s.Eventually(2*time.Minute, "all machines", s.supervise, all, s.serves(strings.Join(machines, " "), machines...))
		s.Consistently(time.Minute, "all machines", s.supervise, all)
	})
}

func TestOrdinaryLifeKeepsTheID(t *testing.T) {
	withOriginal(t, 1, func(s *site, n *lab.Node, id string) {
		first := n.IP
		for _, step := range []struct {
			what   string
			change func()
		}{
			{"a crash", func() {}},
			{"a new name", func() { n.Name = "second" }},
			{"a new address", func() { s.Move(n, "") }},
			{"a new name and address", func() { n.Name = "third"; s.Move(n, first) }},
			{"a new name, and another machine at the former address", func() {
				n.Name = "fourth"
				n.AwaitExit()
				s.Move(n, "")
				s.Must(s.Start(s.Add(lab.Spec{Key: "heir", IP: first, Join: s.servers, Flags: s.flags()})))
			}},
		} {
			s.Down("c1")
			step.change()
			s.Up("c1")
			s.Consistently(45*time.Second, "after "+step.what, keepsID(n, id))
			s.Eventually(lab.Recovery, "after "+step.what, s.serves("fra1 c1", "c1"))
		}
	})
}

func TestSomeCopiesKeepTheID(t *testing.T) {
	for name, change := range map[string]func(clone *lab.Node){
		"server":     func(clone *lab.Node) { clone.Args = append(clone.Args, "-server") },
		"equal name": func(clone *lab.Node) { clone.Name = "c1" },
	} {
		t.Run(name, func(t *testing.T) {
			withOriginal(t, 1, func(s *site, original *lab.Node, id string) {
				clone := s.addWithoutID("c2")
				change(clone)
				s.Must(s.Stop(original))
				s.copyDisk(original, clone)
				s.Up("c1")
				s.Settle()
				s.Up("c2")
				s.Consistently(time.Minute, "beside the original", keepsID(original, id), keepsID(clone, id))
			})
		})
	}
}

func TestEnrolledMachineKeepsTheID(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("c1", trust.Client, "fra")
		id := f.Nodes["c1"].Info().NodeID
		n := f.Add(lab.Spec{Key: "c2"})
		n.ID = ""
		f.Must(os.MkdirAll(n.Dir(), 0o700), os.WriteFile(n.Dir()+"/node-id", []byte(id), 0o600))
		enrolment, err := f.Apply(n.IP, "c2", f.Invite("fra1", rpc.InviteRequest{Role: trust.Client}))
		f.Must(err)
		f.Install(n, enrolment)
		f.Consistently(time.Minute, "beside the original", keepsID(n, id))
	})
}
