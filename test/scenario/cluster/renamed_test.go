package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// hasWeb reports whether the leader's catalog has the service "web" on a node.
func (k *sessionCluster) hasWeb(node string) bool {
	_, _, services := k.elected().Store.State().NodeServices(nil, node)
	for _, s := range services {
		if s.Name == "web" {
			return true
		}
	}
	return false
}

func (k *sessionCluster) listsWeb(node string) lab.Look {
	return func() error {
		if !k.hasWeb(node) {
			return fmt.Errorf("the catalog lacks the service web on %s", node)
		}
		return nil
	}
}

func (k *sessionCluster) hasVoters(want int) lab.Look {
	return func() error {
		if got := k.voters(); got != want {
			return fmt.Errorf("%d servers vote, want %d", got, want)
		}
		return nil
	}
}

// TestRenamedAgent restarts an agent under a new name, while the pool still has the former one as alive.
func TestRenamedAgent(t *testing.T) {
	for _, c := range []struct {
		name           string
		server, leaves bool
	}{{"client", false, false}, {"server", true, false}, {"server that has left", true, true}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			lab.Bubble(t, func(t *testing.T) {
				k := newSessionCluster(t)
				n := k.Add(lab.Spec{Key: "old", Server: c.server, Join: []string{"s1", "s2", "s3"}})
				k.Must(k.Start(n))
				k.Must(register(n, "web", 80))
				k.Settle()
				if c.server {
					k.Eventually(lab.Recovery, "the new server has its vote", k.hasVoters(4))
				}
				if c.leaves {
					k.Must(k.Leave(n))
				} else {
					n.AnnounceRestart(t.Context())
					k.Must(k.Stop(n))
				}
				n.Name = "new"
				k.Must(k.Start(n))
				k.Eventually(30*time.Second, "after the rename", k.listsWeb("new"))
				k.Must(k.Start(k.Add(lab.Spec{Key: "other", Join: []string{"s1"}}))) // the leader reconciles
				k.Consistently(3*time.Minute, "after the rename", k.listsWeb("new"))
				state := k.elected().Store.State()
				if _, found := state.Node("old"); found {
					t.Error("the former name is in the catalog")
				}
				if _, checks := state.NodeChecks(nil, "new"); len(checks) != 2 || checks[0].Status != catalog.Passing {
					t.Errorf("the new name has the checks %+v", checks)
				}
				if c.server {
					k.Consistently(3*time.Minute, "after the rename", k.hasVoters(4))
				}
			})
		})
	}
}

// TestRenameKeepsServices checks that a renamed agent's service is in the catalog at every moment, whether the
// leader or the agent registers the new name.
func TestRenameKeepsServices(t *testing.T) {
	for _, c := range []struct {
		name    string
		cutPort uint16
	}{{"the leader learns the name by gossip", 8300}, {"the agent registers the name", 8301}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			lab.Bubble(t, func(t *testing.T) {
				k := &sessionCluster{Cluster: lab.NewCluster(t)}
				server := k.Add(lab.Spec{Key: "s1", Server: true, Expect: 1})
				n := k.Add(lab.Spec{Key: "old", Join: []string{"s1"}})
				k.Must(k.Start(server))
				k.Must(k.Start(n))
				k.Must(register(n, "web", 80))
				time.Sleep(90 * time.Second) // after a minute, a leader expects each node in its pool
				n.AnnounceRestart(t.Context())
				k.Must(k.Stop(n))
				dropped := catalog.Registration{Node: &catalog.Node{Name: "old"}, SkipNodeUpdate: true, Service: &catalog.Service{Name: "dropped"}}
				_, err := rpc.Call(t.Context(), server.Caller, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: dropped})
				k.Must(err)
				k.Net.CutPort(n.IP, server.IP, c.cutPort)
				n.Name = "new"
				k.Must(k.Start(n))

				ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
				defer cancel()
				for ctx.Err() == nil {
					changed := memdb.NewWatchSet()
					_, web := server.Store.State().ServiceInstances(changed, "web", false)
					if len(web) != 1 || web[0].Status() != catalog.Passing {
						t.Fatalf("the service has the instances %+v, want a passing one", web)
					}
					_ = changed.WatchCtx(ctx) // the loop checks ctx
				}
				if !k.hasWeb("new") {
					t.Error("the service is not registered under the new name")
				}
				if c.cutPort == 8301 && server.Store.State().HasService("dropped") {
					t.Error("a moved service that the agent no longer has is still in the catalog")
				}
			})
		})
	}
}

// TestRenameIsNeverUndone renames a server several times, while the pool still lists its former names.
func TestRenameIsNeverUndone(t *testing.T) {
	t.Parallel()
	renameRepeatedly(t, func(s *lab.Sites, _, n *lab.Node) { s.Must(s.Start(n)) })
}

// TestRenameDuringReconciliation lets the leader reconcile at the very instant at which the new name is committed. Computing takes no
// fake time, so the two would not meet by chance. The schedule decides whether the commit falls between two reads of the leader.
func TestRenameDuringReconciliation(t *testing.T) {
	t.Parallel()
	renameRepeatedly(t, func(s *lab.Sites, leader, n *lab.Node) {
		time.AfterFunc(2*s.Rule.Delay, leader.Pools.NotifyLeader)
		node := &catalog.Node{ID: n.ID, Name: n.Name, Address: n.IP}
		lab.Insist(s, leader.Key, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{Node: node}})
		s.Must(s.Start(n))
	})
}

// renameRepeatedly stops a follower and gives it a new name. restart must start it. The former name must not return to the catalog.
func renameRepeatedly(t *testing.T, restart func(s *lab.Sites, leader, renamed *lab.Node)) {
	lab.WithSites(t, "1s1 1s2 1s3", nil, func(s *lab.Sites) {
		leader := s.Leader()
		n := slices.DeleteFunc(s.Running(true), func(n *lab.Node) bool { return n == leader })[0]
		for i := range 8 {
			n.AnnounceRestart(s.T.Context())
			s.Must(s.Stop(n))
			n.Name = fmt.Sprint("name", i)
			restart(s, leader, n)
			if got := namesOf(s.T, leader, n.ID, 5*time.Second); len(got) == 0 || slices.Index(got, n.Name) != len(got)-1 {
				s.T.Fatalf("the node has had the names %v, want it to get and keep %s", got, n.Name)
			}
		}
	})
}

// namesOf returns the names that a node has in a server's catalog during a period.
func namesOf(t *testing.T, server *lab.Node, id string, period time.Duration) (names []string) {
	ctx, cancel := context.WithTimeout(t.Context(), period)
	defer cancel()
	for ctx.Err() == nil {
		changed := memdb.NewWatchSet()
		_, nodes := server.Store.State().Nodes(changed)
		for _, n := range nodes {
			if n.ID == id {
				names = append(names, n.Name)
			}
		}
		_ = changed.WatchCtx(ctx) // the loop checks ctx
	}
	return slices.Compact(names)
}

// voters returns the number of servers that vote.
func (k *sessionCluster) voters() (n int) {
	out, err := rpc.Call(k.T.Context(), k.at.Caller, rpc.RaftConfiguration, &rpc.RaftConfigurationRequest{})
	k.Must(err)
	for _, sv := range out.Servers {
		if sv.Voter {
			n++
		}
	}
	return n
}

// TestDeletedNodeGetsItsHealth checks that the leader restores serfHealth without an event in the pool.
func TestDeletedNodeGetsItsHealth(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		k := newSessionCluster(t)
		k.Must(register(k.Nodes["c1"], "web", 80))
		for range 3 {
			time.Sleep(3 * time.Second) // the pool has no more events
			_, err := rpc.Call(t.Context(), k.at.Caller, rpc.CatalogDeregister,
				&rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "c1"}})
			k.Must(err)
			if !k.Await(6*time.Second, func() bool {
				_, found := k.elected().Store.State().Inventory(nil).Check("c1", catalog.SerfHealth)
				return found
			}) {
				t.Fatal("the node lacks serfHealth")
			}
		}
	})
}

// TestDeletedNodeReturns checks that an agent registers its services again long before its next regular comparison.
func TestDeletedNodeReturns(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		k := newSessionCluster(t)
		for _, key := range []string{"c1", "c1", "s1", "s2"} {
			k.Must(register(k.Nodes[key], "web", 80))
			time.Sleep(5 * time.Second) // an agent limits the rate of its repairs
			_, err := rpc.Call(t.Context(), k.at.Caller, rpc.CatalogDeregister,
				&rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: key}})
			k.Must(err)
			k.Must(k.at.Pools.LAN().AnnounceRestart()) // the leader reconciles, and registers the bare node
			k.Eventually(5*time.Second, "after the deletion", k.listsWeb(key))
		}
	})
}
