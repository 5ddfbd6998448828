package cluster_test

import (
	"context"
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
				time.Sleep(30 * time.Second)
				if c.leaves {
					k.Must(k.Leave(n))
				} else {
					n.AnnounceRestart(t.Context())
					k.Must(k.Stop(n))
				}
				n.Name = "new"
				k.Must(k.Start(n))
				if !k.Await(30*time.Second, func() bool { return k.hasWeb("new") }) {
					t.Fatal("the service is not registered under the new name")
				}
				k.Must(k.Start(k.Add(lab.Spec{Key: "other", Join: []string{"s1"}}))) // the leader reconciles
				if k.Await(3*time.Minute, func() bool { return !k.hasWeb("new") }) {
					t.Error("the service has left the catalog")
				}
				state := k.elected().Store.State()
				if _, found := state.Node("old"); found {
					t.Error("the former name is in the catalog")
				}
				if _, checks := state.NodeChecks(nil, "new"); len(checks) != 2 || checks[0].Status != catalog.Passing {
					t.Errorf("the new name has the checks %+v", checks)
				}
				if c.server && k.Await(3*time.Minute, func() bool { return k.voters() != 4 }) {
					t.Errorf("%d servers vote", k.voters())
				}
			})
		})
	}
}

// TestRenameKeepsServices checks that a renamed agent's service is in the catalog at every moment, whoever registers the new name.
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
			time.Sleep(3 * time.Second)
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
			time.Sleep(5 * time.Second)
			_, err := rpc.Call(t.Context(), k.at.Caller, rpc.CatalogDeregister,
				&rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: key}})
			k.Must(err)
			k.Must(k.at.Pools.LAN().AnnounceRestart()) // the leader reconciles, and registers the bare node
			if !k.Await(5*time.Second, func() bool { return k.hasWeb(key) }) {
				t.Fatalf("the service of %s has not returned", key)
			}
		}
	})
}
