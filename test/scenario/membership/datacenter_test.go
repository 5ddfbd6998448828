package membership_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/test/lab"
)

// refusesStart checks that a stopped server does not start with further flags, and that its error offers both lines.
func (s *site) refusesStart(key string, flags ...string) {
	s.T.Helper()
	n := s.Nodes[key]
	args := n.Args
	n.Args = append(args[:len(args):len(args)], flags...)
	err := s.Start(n)
	for _, want := range []string{` datacenter = "fra"`, `former_datacenter = "fra"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			s.T.Fatalf("%s starts with %q: %v, want a refusal with %s", key, flags, err, want)
		}
	}
	n.Args = args
}

func TestServerKeepsItsDatacenter(t *testing.T) {
	t.Parallel()
	for name, servers := range map[string]int{"beside a client agent": 1, "beside servers": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withSite(t, byHand, servers, func(s *site) {
				s.Down("fra1")
				s.refusesStart("fra1", "-datacenter=dc1")
				s.refusesStart("fra1", "-datacenter=dc1", `-hcl=former_datacenter = "ams"`)
				s.Up("fra1")
				s.Eventually(lab.Recovery, "the server is back", s.reads("fra1", "old"), s.gives("fra1", "c1"))
			})
		})
	}
}

func TestUpgradedServerKeepsItsDatacenter(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{plain}, 3, func(s *site) {
		s.stop("fra1")
		s.Must(os.Remove(filepath.Join(s.Nodes["fra1"].Dir(), "datacenter.json"))) // release 0.8.0 has no such file
		s.refusesStart("fra1", "-datacenter=dc1")
	})
}

func TestEmptiedServerChangesItsDatacenter(t *testing.T) {
	t.Parallel()
	withSite(t, []setup{plain}, 1, func(s *site) {
		s.stop("fra1", "c1")
		s.Must(os.RemoveAll(filepath.Join(s.Nodes["fra1"].Dir(), "raft")))
		s.Nodes["fra1"].Args = append(s.Nodes["fra1"].Args, "-datacenter=east")
		s.Up("fra1")
		s.Eventually(lab.Recovery, "the server runs", s.answers("fra1", "consul.service.east", "fra1"))
	})
}

// A first typo needs no key. A member of the WAN pool ends that, and a forgotten former_datacenter permits no second change.
func TestLoneServerChangesItsDatacenter(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		s := &site{Cluster: lab.NewCluster(t), setup: plain}
		n := s.addServer("fra1", 1)
		n.Args = append(n.Args, "-datacenter=typo")
		s.Up("fra1")
		s.Eventually(lab.Recovery, "the server runs", s.writes("fra1", "old"))
		s.restart("fra1", "-datacenter=east")
		s.federate()
		s.Eventually(time.Minute, "ams has joined", s.answers("fra1", "consul.service.ams", "ams1"))
		s.restart("fra1", "-datacenter=fra", `-hcl=former_datacenter = "east"`)
		s.Eventually(lab.Recovery, "the server has its data", s.reads("fra1", "old"))
		s.stop("fra1")
		s.refusesStart("fra1", "-datacenter=east")
	})
}
