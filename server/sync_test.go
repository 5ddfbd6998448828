package server_test

import (
	"errors"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

// TestSyncIntoAnotherNode sends the changes of an agent to a catalog in which a node has its name already.
func TestSyncIntoAnotherNode(t *testing.T) {
	const otherID = "bbbbbbbb-2222-2222-2222-222222222222"
	for _, c := range []struct {
		name, holder string
		health       catalog.Status
		writesNode   bool
		want         string // the services of the node afterwards
	}{
		{"a living node", otherID, catalog.Passing, true, "theirs"},
		{"a living node, and no write of the node", otherID, catalog.Passing, false, "theirs"},
		{"a dead node, and no write of the node", otherID, catalog.Critical, false, "theirs"},
		{"a dead node", otherID, catalog.Critical, true, "mine"},
		{"a node without an ID", "", catalog.Passing, false, "mine"},
		{"its own node", servertest.N1ID, catalog.Passing, false, "mine"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, st := servertest.Open(t, true, 20*time.Second)
			servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{
				Node: &catalog.Node{ID: c.holder, Name: "n1", Address: "10.0.0.2"}, Service: &catalog.Service{Name: "theirs"},
				Checks: []*catalog.Check{{CheckID: catalog.SerfHealth, Name: "health", Status: c.health}},
			}})
			in := &rpc.SyncRequest{Changes: []rpc.SyncChange{
				{Deregister: &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "n1", ServiceID: "theirs"}}},
				{Register: &rpc.RegisterRequest{Registration: catalog.Registration{
					Node: n1(), SkipNodeUpdate: true, Service: &catalog.Service{Name: "mine"},
				}}},
			}}
			if c.writesNode {
				in.Changes = append(in.Changes, rpc.SyncChange{Register: &rpc.RegisterRequest{Registration: catalog.Registration{Node: n1()}}})
			}
			servertest.Do(t, s, rpc.CatalogSync, in) // an agent repeats what was refused
			for i, r := range servertest.Do(t, s, rpc.CatalogSync, in).Results {
				if refused := errors.Is(r.Err(), fault.Conflict); refused != (c.want == "theirs") {
					t.Errorf("change %d: %v", i, r.Err())
				}
			}
			if _, _, services := st.State().NodeServices(nil, "n1"); len(services) != 1 || services[0].Name != c.want {
				t.Errorf("the node has %d services, want only %q", len(services), c.want)
			}
		})
	}
}

func TestNodeIsReadInPages(t *testing.T) {
	s, _ := servertest.Open(t, true, 20*time.Second)
	for _, id := range []string{"b", "a"} {
		servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{
			Node: n1(), Service: &catalog.Service{Name: id}, Checks: []*catalog.Check{{CheckID: id, Name: id}},
		}})
	}
	for from, want := range map[string]struct{ id, next string }{"": {"a", "b"}, "b": {"b", ""}} {
		in := &rpc.NodeRequest{Node: "n1", Entries: rpc.Page{From: from, Bytes: 1}}
		if out := servertest.Do(t, s, rpc.CatalogNode, in); len(out.Services) != 1 || out.Services[0].ID != want.id || out.Next != want.next {
			t.Errorf("the services from %q: got %+v, want %+v", from, out, want)
		}
		if out := servertest.Do(t, s, rpc.HealthNode, in); len(out.Checks) != 1 || out.Checks[0].CheckID != want.id || out.Next != want.next {
			t.Errorf("the checks from %q: got %+v, want %+v", from, out, want)
		}
	}
}

func TestRenameMovesServices(t *testing.T) {
	s, st := servertest.Open(t, true, time.Minute)
	node := func(name string) *catalog.Node {
		return &catalog.Node{ID: servertest.NodeID, Name: name, Address: "10.0.0.1"}
	}
	for _, reg := range []catalog.Registration{{Node: node("old"), Service: &catalog.Service{Name: "web"}}, {Node: node("new"), Move: true}} {
		servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: reg})
	}
	if !st.State().HasService("web") {
		t.Error("the service has not moved")
	}
	late := catalog.Registration{Node: node("old"), If: node("old").Unchanged()}
	if _, err := rpc.Call(t.Context(), s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: late}); !errors.Is(err, fault.Conflict) {
		t.Errorf("a write to the former name returned %v, want a conflict", err)
	}
}
