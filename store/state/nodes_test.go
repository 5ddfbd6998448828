package state

import (
	"errors"
	"testing"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
)

const movedID = "aaaaaaaa-1111-1111-1111-111111111111"

func nodeWithID(name string) *catalog.Node {
	n := node(name)
	n.ID = movedID
	return n
}

func TestRenameMovesServices(t *testing.T) {
	for _, health := range []catalog.Status{catalog.Passing, catalog.Critical} {
		f := newFixture(t)
		f.putPolicy(t, "web", `"Warmup":"30s"`)
		at := func(now int64, r *catalog.Registration) {
			t.Helper()
			if _, err := f.do(func(tx *Txn) error { tx.SetTime(now); return tx.EnsureRegistration(r) }); err != nil {
				t.Fatal(err)
			}
		}
		old := reg("old", "web", &catalog.Check{CheckID: "c", ServiceID: "web", Status: catalog.Passing})
		old.Node.ID, old.Node.Meta = movedID, map[string]string{"rack": "a"}
		at(1000, old)
		f.session("s1", "old", kv.Release, 0)
		at(2000, &catalog.Registration{Node: old.Node, Checks: []*catalog.Check{{CheckID: catalog.SerfHealth, Status: health}}})

		at(3000, &catalog.Registration{Node: nodeWithID("new"), SkipNodeUpdate: true, Move: true})
		_, web := f.ServiceInstances(nil, "web", false)
		if len(web) != 1 || web[0].Node.Name != "new" || web[0].Node.Meta["rack"] != "a" || len(web[0].Checks) != 2 || web[0].Status() != health {
			t.Fatalf("got %s, want one %s instance on the node new, with both checks and the metadata", asJSON(t, web), health)
		}
		if got := f.stamp(t, "web"); got != 1000 {
			t.Errorf("the warmup began at %d, want 1000", got)
		}
		if n, _ := f.Node(movedID); n == nil || n.Name != "new" {
			t.Errorf("the ID leads to %+v, want the node new", n)
		}
		if _, sessions := f.Sessions().List(nil); len(sessions) > 0 {
			t.Errorf("the sessions %v remain", sessions)
		}

		at(4000, &catalog.Registration{Node: nodeWithID("third")})
		if f.HasService("web") {
			t.Error("a rename without Move has kept the service")
		}
	}
}

// TestNodeConditions checks the conditions where the log is applied, because an entry that is still in flight can break them.
func TestNodeConditions(t *testing.T) {
	const otherID = "aaaaaaaa-2222-2222-2222-222222222222"
	for c, want := range map[catalog.NodeCondition]error{
		{ID: movedID, Name: "N1"}:  nil,
		{Name: "bare"}:             nil,
		{ID: otherID}:              nil,
		{ID: movedID}:              fault.Conflict,
		{ID: movedID, Name: "old"}: fault.Conflict,
		{ID: otherID, Name: "n1"}:  fault.Conflict,
	} {
		f := newFixture(t)
		f.register(&catalog.Registration{Node: nodeWithID("n1")})
		f.register(reg("bare", ""))
		if _, err := f.do(func(tx *Txn) error { return tx.EnsureRegistration(&catalog.Registration{Node: node("x"), If: &c}) }); !errors.Is(err, want) {
			t.Errorf("a registration with %+v returned %v, want %v", c, err, want)
		}
		if _, err := f.do(func(tx *Txn) error { return tx.Deregister(&catalog.Deregistration{Node: "n1", If: &c}) }); !errors.Is(err, want) {
			t.Errorf("a deregistration with %+v returned %v, want %v", c, err, want)
		}
	}
}
