package leader_test

import (
	"context"
	"slices"
	"testing"

	"consul.internal/internal/version"
	"consul.internal/model/catalog"
	"consul.internal/server/leader"
	"consul.internal/test/stubs"
	"go.uber.org/zap"
)

// TestConfiguredConsulServiceIsKept checks that the leader never overwrites the tags that a
// server's agent has added to its instance of "consul".
func TestConfiguredConsulServiceIsKept(t *testing.T) {
	server := client("s", leader.Alive)
	server.Server = &leader.ServerInfo{Port: 8300, Version: version.Version} // as in its gossip tags
	syncNode := func(w *fakeCluster) { w.nodes["s"] = &catalog.Node{ID: server.ID, Name: "s"} }
	syncAll := func(w *fakeCluster) {
		syncNode(w)
		svc := leader.OwnService(&leader.ServerInfo{Port: 8300})
		svc.Tags, svc.EnableTagOverride, svc.ModifyIndex = []string{"ui"}, true, 7
		w.consul["s"] = svc
	}
	for name, prepare := range map[string]func(*fakeCluster){
		"the agent is first": syncAll,
		"the server was critical": func(w *fakeCluster) {
			syncAll(w)
			w.checks["s"] = &catalog.Check{Node: "s", CheckID: catalog.SerfHealth, Status: catalog.Critical}
		},
		"the agent writes after each read of the leader": func(w *fakeCluster) {
			w.beforeWrite = func() {
				syncNode(w)
				w.beforeWrite = func() { syncAll(w) }
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			prepare(w)
			r := stubs.Reconciler(&leader.Reconciler{
				Caller: w, Self: server.ID, Log: zap.NewNop(), Members: func() []leader.Member { return []leader.Member{server} },
				Reachable: func(context.Context, leader.Member) bool { return true },
			})
			if err := r.Reconcile(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := w.takeTrace(); got != "s passing" {
				t.Errorf("did %q, want the server marked passing once", got)
			}
			if got := w.consul["s"].Tags; !slices.Equal(got, []string{"ui"}) {
				t.Errorf("tags are %q, want the agent's", got)
			}
		})
	}
}
