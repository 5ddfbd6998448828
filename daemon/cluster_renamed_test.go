package daemon_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"github.com/hashicorp/go-memdb"
)

// hasWeb reports whether the leader's catalog has the service "web" on a node.
func (k *sessionCluster) hasWeb(node string) bool {
	_, _, services := k.elected().d.Store().State().NodeServices(nil, node)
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
			synctest.Test(t, func(t *testing.T) {
				k := newSessionCluster(t)
				n := k.add(spec{key: "old", server: c.server, join: []string{"s1", "s2", "s3"}})
				must(k, k.start(n))
				must(k, n.register("web", 80))
				time.Sleep(30 * time.Second)
				if c.leaves {
					must(k, k.leave(n))
				} else {
					n.d.AnnounceRestart(t.Context())
					must(k, k.stop(n))
				}
				n.name = "new"
				must(k, k.start(n))
				if !k.await(30*time.Second, func() bool { return k.hasWeb("new") }) {
					t.Fatal("the service is not registered under the new name")
				}
				must(k, k.start(k.add(spec{key: "other", join: []string{"s1"}}))) // the leader reconciles
				if k.await(3*time.Minute, func() bool { return !k.hasWeb("new") }) {
					t.Error("the service has left the catalog")
				}
				state := k.elected().d.Store().State()
				if _, found := state.Node("old"); found {
					t.Error("the former name is in the catalog")
				}
				if _, checks := state.NodeChecks(nil, "new"); len(checks) != 2 || checks[0].Status != catalog.Passing {
					t.Errorf("the new name has the checks %+v", checks)
				}
				if c.server && k.await(3*time.Minute, func() bool { return k.voters() != 4 }) {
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
			synctest.Test(t, func(t *testing.T) {
				k := &sessionCluster{cluster: newCluster(t)}
				server := k.add(spec{key: "s1", server: true, expect: 1})
				n := k.add(spec{key: "old", join: []string{"s1"}})
				must(k, k.start(server))
				must(k, k.start(n))
				must(k, n.register("web", 80))
				time.Sleep(90 * time.Second) // after a minute, a leader expects each node in its pool
				n.d.AnnounceRestart(t.Context())
				must(k, k.stop(n))
				dropped := catalog.Registration{Node: &catalog.Node{Name: "old"}, SkipNodeUpdate: true, Service: &catalog.Service{Name: "dropped"}}
				_, err := rpc.Call(t.Context(), server.d.Caller(), rpc.CatalogRegister, &rpc.RegisterRequest{Registration: dropped})
				must(k, err)
				k.net.CutPort(n.ip, server.ip, c.cutPort)
				n.name = "new"
				must(k, k.start(n))

				ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
				defer cancel()
				for ctx.Err() == nil {
					changed := memdb.NewWatchSet()
					_, web := server.d.Store().State().ServiceInstances(changed, "web", false)
					if len(web) != 1 || web[0].Status() != catalog.Passing {
						t.Fatalf("the service has the instances %+v, want a passing one", web)
					}
					_ = changed.WatchCtx(ctx) // the loop checks ctx
				}
				if !k.hasWeb("new") {
					t.Error("the service is not registered under the new name")
				}
				if c.cutPort == 8301 && server.d.Store().State().HasService("dropped") {
					t.Error("a moved service that the agent no longer has is still in the catalog")
				}
			})
		})
	}
}

// voters returns the number of servers that vote.
func (k *sessionCluster) voters() (n int) {
	out, err := rpc.Call(k.t.Context(), k.at.d.Caller(), rpc.RaftConfiguration, &rpc.RaftConfigurationRequest{})
	must(k, err)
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
	synctest.Test(t, func(t *testing.T) {
		k := newSessionCluster(t)
		must(k, k.nodes["c1"].register("web", 80))
		for range 3 {
			time.Sleep(3 * time.Second)
			_, err := rpc.Call(t.Context(), k.at.d.Caller(), rpc.CatalogDeregister,
				&rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "c1"}})
			must(k, err)
			if !k.await(6*time.Second, func() bool {
				_, found := k.elected().d.Store().State().Inventory(nil).Check("c1", catalog.SerfHealth)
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
	synctest.Test(t, func(t *testing.T) {
		k := newSessionCluster(t)
		for _, key := range []string{"c1", "c1", "s1", "s2"} {
			must(k, k.nodes[key].register("web", 80))
			time.Sleep(5 * time.Second)
			_, err := rpc.Call(t.Context(), k.at.d.Caller(), rpc.CatalogDeregister,
				&rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: key}})
			must(k, err)
			must(k, k.at.d.Pool().AnnounceRestart()) // the leader reconciles, and registers the bare node
			if !k.await(5*time.Second, func() bool { return k.hasWeb(key) }) {
				t.Fatalf("the service of %s has not returned", key)
			}
		}
	})
}
