package federation_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/configentry"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const secondCluster = "two clusters have the same datacenter name"

// startClone starts a server that forms a cluster of its own, with the datacenter name of the server like. Its key begins with 9.
func startClone(s *lab.Sites, like string, m lab.Spec) {
	s.T.Helper()
	m.Server, m.Expect = true, max(m.Expect, 1)
	m.Flags = append(m.Flags, "-datacenter=dc"+like[:1], "-retry-interval-wan=5s")
	s.Add(m)
	s.Up(m.Key)
}

// reports looks at how many problems each server has with a datacenter's name.
func reports(s *lab.Sites, keys string, want int) lab.Look {
	return s.Each(keys, func(n *lab.Node) error {
		if got := n.FederationProblems(); len(got) != want {
			return fmt.Errorf("it reports %+v, want %d problems", got, want)
		}
		return nil
	})
}

// uses looks at whether names and calls for dc2 lead to the cluster that has this instance of web.
func uses(s *lab.Sites, keys, addr string) lab.Look {
	return lab.All(s.Answers(keys, "web.service.dc2", "NOERROR "+addr), s.Each(keys, func(n *lab.Node) error {
		if got := called(s, n.Key); got != addr {
			return fmt.Errorf("a call gives %q, want %s", got, addr)
		}
		return nil
	}))
}

// called returns the address of web's node as a call to dc2 gives it, or "".
func called(s *lab.Sites, key string) string {
	in := &rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: "dc2"}}}
	if out, err := rpc.Call(s.T.Context(), s.Nodes[key].Caller, rpc.CatalogNodes, in); err == nil {
		for _, n := range out.Nodes {
			if n.Name == "node-web" {
				return n.Address
			}
		}
	}
	return ""
}

func accept(s *lab.Sites, key, dc, token string) *rpc.AcceptDatacenterReply {
	s.T.Helper()
	in := &rpc.AcceptDatacenterRequest{Target: rpc.Target{Token: token}, Name: dc}
	out, err := rpc.Call(s.T.Context(), s.Nodes[key].Caller, rpc.AcceptDatacenter, in)
	if err != nil || out.NamesKept != "" {
		s.T.Fatalf("accept at %s: %+v, %v", key, out, err)
	}
	return out
}

// withClone runs test with a second cluster's server of this name, which is not started yet. Package wan tests more cases.
func withClone(t *testing.T, name string, test func(s *lab.Sites, clone lab.Spec)) {
	harness.Heavy(t)
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1 3s1", nil, func(s *lab.Sites) {
		s.Place("2s1", "web", "10.2.0.1")
		s.Settle()
		s.Now("at first", uses(s, "1s1 1c1 3s1", "10.2.0.1"))
		test(s, lab.Spec{Key: "9s1", Name: name, Flags: []string{"-retry-join-wan=1s1"}})
	})
}

func TestKnownClusterStays(t *testing.T) {
	withClone(t, "other", func(s *lab.Sites, clone lab.Spec) {
		startClone(s, "2s1", clone)
		s.Place("9s1", "web", "10.9.0.1")
		s.Consistently(15*time.Second, "beside the clone", uses(s, "1s1 1c1 3s1", "10.2.0.1"))
		s.Now("beside the clone", reports(s, "1s1 2s1 3s1 9s1", 1))
		for _, key := range []string{"1s1", "2s1", "3s1"} {
			if n := s.Nodes[key].Logs.FilterMessage(secondCluster).Len(); n != 1 {
				s.T.Errorf("%s has logged the clone %d times", key, n)
			}
		}
		places := lab.Insist(s, "9s1", rpc.CoordinateDatacenters, &rpc.CoordinateDatacentersRequest{})
		if own := places.Datacenters[0]; len(own.Coordinates) != 1 {
			s.T.Errorf("the clone lists %d servers as its own", len(own.Coordinates))
		}

		s.Net.Cut(s.Nodes["1s1"].IP, s.Nodes["2s1"].IP)
		time.Sleep(staleTime)
		s.Eventually(20*time.Second-staleTime, "through a relay", uses(s, "1s1 1c1", "10.2.0.1"))
		s.Net.HealAll()

		s.Down("2s1")
		time.Sleep(time.Minute) // the length of the outage
		s.Down("1s1", "3s1")
		s.Up("1s1", "3s1")
		s.Add(lab.Spec{Key: "1s2", Server: true, Join: []string{"1s1"}, Flags: []string{"-datacenter=dc1"}})
		s.Up("1s2")
		s.Consistently(70*time.Second, "the known cluster is down", s.Each("1s1 1s2 1c1 3s1", func(n *lab.Node) error {
			if got := n.Ask("web.service.dc2"); strings.Contains(got, "10.9.0.1") || called(s, n.Key) != "" {
				return fmt.Errorf("it answers or calls the clone; DNS gives %q", got)
			}
			return nil
		}))
		s.Expect("the known cluster is down", "1s1 1c1", "web.service.dc2", "NOERROR stale 10.2.0.1")
		s.Now("the known cluster is down", reports(s, "1s1 1s2 3s1", 1))

		s.Up("2s1")
		s.Eventually(30*time.Second, "the known cluster is back", uses(s, "1s1 1s2 1c1 3s1", "10.2.0.1"))
	})
}

// TestAcceptSecondCluster accepts a clone while the known cluster runs and has subscribers.
func TestAcceptSecondCluster(t *testing.T) {
	for _, name := range []string{"other", "2s1"} {
		t.Run(name, func(t *testing.T) {
			withClone(t, name, func(s *lab.Sites, clone lab.Spec) {
				startClone(s, "2s1", clone)
				s.Place("9s1", "web", "10.9.0.1")
				s.Eventually(10*time.Second, "the clone is noticed", reports(s, "1s1 3s1", 1))
				for _, key := range []string{"1c1", "3s1"} { // repeating it changes nothing
					if got, want := accept(s, key, "dc2", "").Cluster, s.Nodes["9s1"].Store.ClusterID(); got != want {
						s.T.Errorf("accepted cluster %s at %s, want %s", got, key, want)
					}
					s.Eventually(5*time.Second, "accepted", uses(s, "1s1 1c1 3s1", "10.9.0.1"))
					s.Consistently(5*time.Second, "accepted", uses(s, "1s1 1c1 3s1", "10.9.0.1"))
				}
				s.Down("1s1")
				s.Up("1s1")
				time.Sleep(staleTime)
				s.Eventually(20*time.Second-staleTime, "after a restart", uses(s, "1s1 1c1 3s1", "10.9.0.1"),
					s.Answers("9s1", "consul.service.dc3", "NOERROR "+s.Nodes["3s1"].IP)) // the accepted cluster is a member
			})
		})
	}
}

// TestRestoreIntoSecondCluster builds an empty dc2 on another machine, and restores the backup later.
func TestRestoreIntoSecondCluster(t *testing.T) {
	withClone(t, "2s1", func(s *lab.Sites, clone lab.Spec) {
		archive, err := os.Open(s.Archive("2s1"))
		harness.Must(s.T, err)
		defer archive.Close()
		s.Down("2s1")
		s.Eventually(2*time.Minute, "gossip notices the failure", hasFailed(s, "2s1"))
		startClone(s, "2s1", clone)
		s.Consistently(10*time.Second, "awaiting a restore", s.Answers("1s1 1c1", "web.service.dc2", "NOERROR stale 10.2.0.1"))
		harness.Must(s.T, s.Nodes["9s1"].Store.Restore(s.T.Context(), archive))
		s.Eventually(15*time.Second, "restored", uses(s, "1s1 1c1 3s1", "10.2.0.1"), reports(s, "1s1 3s1", 0))
	})
}

// TestQuickRebuild empties a server that joins nobody by itself, and starts it before the pool has missed it.
func TestQuickRebuild(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1", nil, func(s *lab.Sites) {
		n := s.Nodes["2s1"]
		n.Args = slices.DeleteFunc(n.Args, func(a string) bool { return strings.HasPrefix(a, "-retry-join-wan") })
		for _, addr := range []string{"10.2.0.1", "10.2.0.2", "10.2.0.3"} {
			harness.Must(s.T, s.Stop(n), os.RemoveAll(n.Dir()), s.Start(n))
			s.Place("2s1", "web", addr)
			s.Eventually(10*time.Second, "rebuilt", uses(s, "1s1", addr))
		}
	})
}

// TestCloneWithLink starts a copy of a site that only dials out, with the same certificate.
func TestCloneWithLink(t *testing.T) {
	harness.Heavy(t)
	for _, name := range []string{"other", "2s1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lab.WithLinks(t, "1s1 2s1 3s1", map[string]string{"2": "1s1:8300", "3": "1s1:8300"}, func(s *lab.Sites) {
				s.Place("2s1", "web", "10.2.0.1")
				s.Settle()
				settings := slices.DeleteFunc(slices.Clone(s.Nodes["2s1"].Args), func(a string) bool { return !strings.HasPrefix(a, "-hcl") })
				startClone(s, "2s1", lab.Spec{Key: "9s1", Name: name, Flags: settings})
				s.Place("9s1", "web", "10.9.0.1")
				s.Consistently(20*time.Second, "beside the clone", uses(s, "1s1 3s1", "10.2.0.1"))
				s.Now("beside the clone", reports(s, "1s1 2s1 3s1 9s1", 1))
				accept(s, "3s1", "dc2", "")
				s.Eventually(20*time.Second, "accepted", uses(s, "1s1 3s1", "10.9.0.1"))
				if s.Nodes["2s1"].Store.State().Cluster().Epoch != 0 || s.Nodes["9s1"].Store.State().Cluster().Epoch == 0 {
					s.T.Error("the command reached the wrong cluster")
				}
			})
		})
	}
}

// TestClonedPrimary checks that a secondary copies nothing from a clone of its primary. It has no tokens of its own, so the
// clone's token can accept the clone, but only when the primary is down.
func TestClonedPrimary(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	const cloneToken = "99999999-0000-4000-8000-000000000009"
	lab.WithSites(t, "1s1 2s1", func(string) string { return lab.Denying(lab.RootToken, false) }, func(s *lab.Sites) {
		hcl := strings.ReplaceAll(lab.Denying(lab.RootToken, false), lab.RootToken, cloneToken)
		startClone(s, "1s1", lab.Spec{Key: "9s1", Flags: []string{"-retry-join-wan=2s1", "-hcl=" + hcl}})
		e, err := configentry.DecodeJSON([]byte(`{"Kind":"service-defaults","Name":"cloned"}`))
		harness.Must(s.T, err)
		lab.Insist(s, "9s1", rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: rpc.Target{Token: cloneToken}, Put: e})
		s.Consistently(time.Minute, "beside the primary", hasEntries(s, "2s1", ""))
		in := &rpc.AcceptDatacenterRequest{Target: rpc.Target{Token: cloneToken}, Name: "dc1"}
		if _, err := rpc.Call(s.T.Context(), s.Nodes["2s1"].Caller, rpc.AcceptDatacenter, in); err == nil {
			s.T.Error("the clone's token accepted the clone beside the primary")
		}
		s.Down("1s1")
		s.Consistently(3*time.Minute, "without the primary", hasEntries(s, "2s1", ""))
		if out := accept(s, "2s1", "dc1", cloneToken); !out.Replicates {
			s.T.Errorf("got %+v, want the replication to continue", out)
		}
	})
}
