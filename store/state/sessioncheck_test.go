package state

import (
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
)

// TestSessionChecks checks that a check of type session is critical while no session has its
// name, whatever status it was registered with.
func TestSessionChecks(t *testing.T) {
	f := newFixture(t)
	f.register(&catalog.Registration{Node: node("n1")})
	f.register(&catalog.Registration{Node: node("n2")})
	check := func(status catalog.Status) {
		t.Helper()
		c := &catalog.Check{CheckID: "leads", Name: "leads", Type: catalog.TypeSession, Status: status}
		c.Definition.SessionName = "leader"
		f.register(reg("n1", "", c))
	}
	session := func(id, node, name string, checks ...string) {
		t.Helper()
		if _, err := f.do(func(tx *Txn) error {
			return SessionWriter{tx}.Create(&kv.Session{ID: id, Node: node, Name: name, NodeChecks: checks})
		}); err != nil {
			t.Fatal(err)
		}
	}
	end := func(id string) {
		t.Helper()
		if _, err := f.do(func(tx *Txn) error { SessionWriter{tx}.Destroy(id); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	want := func(when string, status catalog.Status) {
		t.Helper()
		_, checks := f.NodeChecks(nil, "n1")
		if len(checks) != 1 || checks[0].Status != status {
			t.Errorf("%s: %+v, want %s", when, checks, status)
		}
	}
	check(catalog.Passing)
	want("before any session", catalog.Critical)
	session("s0", "n1", "another")
	want("a session of another name", catalog.Critical)
	session("s1", "n2", "leader")
	want("a session", catalog.Passing)
	check("")
	want("registered without a status", catalog.Passing)
	session("s2", "n2", "leader")
	session("s3", "n1", "follower", "leads")
	end("s1")
	want("one of two ended", catalog.Passing)
	if _, err := f.do(func(tx *Txn) error { tx.DeleteNode("n2"); return nil }); err != nil {
		t.Fatal(err)
	}
	want("the node of the other left", catalog.Critical)
	if _, s := f.Sessions().Get(nil, "s3"); s != nil {
		t.Error("the session did not end with its check")
	}
	session("s4", "n1", "leader")
	check(catalog.Warning)
	end("s0")
	want("what a monitor reported stays", catalog.Warning)
}
