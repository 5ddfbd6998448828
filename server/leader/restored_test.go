package leader_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/leader"
	"consul.internal/test/harness"
	"consul.internal/test/servertest"
	"consul.internal/test/stubs"
)

// TestOnlyRestoredSelfKeepsServices gives a member another ID than its node has.
func TestOnlyRestoredSelfKeepsServices(t *testing.T) {
	const formerID, id = "aaaaaaaa-0000-0000-0000-000000000001", "aaaaaaaa-0000-0000-0000-000000000002"
	for name, c := range map[string]struct {
		restored         uint64
		address          string
		health           catalog.Status
		reconciled, kept bool
	}{
		"after a restore":          {1000, "10.0.0.1", catalog.Passing, false, true},
		"without a restore":        {0, "10.0.0.1", catalog.Passing, false, false},
		"newer than the restore":   {1, "10.0.0.1", catalog.Passing, false, false},
		"long after the restore":   {1000, "10.0.0.1", catalog.Passing, true, false},
		"at another address":       {1000, "10.0.0.2", catalog.Passing, false, false},
		"critical in the snapshot": {1000, "10.0.0.1", catalog.Critical, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, st := servertest.Open(t, true, 20*time.Second)
				servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{
					Node: &catalog.Node{ID: formerID, Name: "n", Address: c.address}, Service: &catalog.Service{Name: "web"},
					Checks: []*catalog.Check{{CheckID: catalog.SerfHealth, Status: c.health}},
				}})
				member := leader.Member{ID: formerID, Name: "n", Address: "10.0.0.1"}
				r := stubs.Reconciler(&leader.Reconciler{
					Caller: s, PoolStarted: time.Now(), Log: zap.NewNop(), Restored: func() uint64 { return c.restored },
					Members: func() []leader.Member { return []leader.Member{member} },
				})
				if c.reconciled {
					harness.Must(t, r.Reconcile(t.Context()))
				}
				member.ID = id
				harness.Must(t, r.Reconcile(t.Context()))
				node, found := st.State().Node("n")
				if kept := st.State().HasService("web"); !found || node.ID != id || kept != c.kept {
					t.Errorf("got the node %+v and web=%t, want the new ID and web=%t", node, kept, c.kept)
				}
			})
		})
	}
}

// A server that has run for days has had no chance to see the nodes of a snapshot that it restores now.
func TestRestoreRestartsWaitForAbsentNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, restored := newWorld(), uint64(0)
		r := stubs.Reconciler(&leader.Reconciler{
			Caller: w, PoolStarted: time.Now().Add(-100 * time.Hour), ForgetAfter: 72 * time.Hour, Log: zap.NewNop(),
			Members: func() []leader.Member { return nil }, Restored: func() uint64 { return restored },
			Reachable: func(context.Context, leader.Member) bool { return true },
		})
		harness.Must(t, r.Reconcile(t.Context()))
		restored, w.nodes["n"] = 1000, &catalog.Node{ID: "id-n", Name: "n", Address: "10.0.0.1"}
		w.checks["n"] = &catalog.Check{Node: "n", CheckID: catalog.SerfHealth, Status: catalog.Passing}
		for _, want := range []string{"", "n critical"} {
			harness.Must(t, r.Reconcile(t.Context()))
			if got := w.takeTrace(); got != want {
				t.Errorf("Reconcile does %q, want %q", got, want)
			}
			time.Sleep(2 * time.Minute)
		}
	})
}
