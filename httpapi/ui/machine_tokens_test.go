package ui

import (
	"strings"
	"testing"

	"consul.internal/acl"
	"consul.internal/model/generic"
	"consul.internal/model/history"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

func TestMachineTokensAreFolded(t *testing.T) {
	const imitation = "Agent token of the enrolled machine app2 in dc1"
	w := &world{edit: func(reply any) error {
		switch out := reply.(type) {
		case *rpc.ObjectListReply:
			out.Objects = []*generic.Object{objectOf(&trust.Machine{Accessors: trust.Tokens{Agent: "t1"}})}
		case *rpc.ACLTokensReply:
			out.Tokens = []*acl.Token{{AccessorID: "t1", Description: "app1"}, {AccessorID: "t2", Description: imitation}}
		case *rpc.RevisionListReply:
			out.Entries = []history.Entry{
				{Kind: history.Token, Object: "t1", Name: "app1", Verb: history.Changed, Author: history.Author{Via: history.ViaToken}},
				{Kind: history.Token, Object: "t1", Name: "app1", Verb: history.Created},
				{Kind: history.Token, Object: "t2", Name: imitation, Verb: history.Created},
			}
		}
		return nil
	}}
	h := serve(t, w, true, Config{})
	check := func(path, want, absent string) {
		t.Helper()
		if page := wordsOf(get(h, "/ui/dc1/"+path).Body.String()); !strings.Contains(page, want) || strings.Contains(page, absent) {
			t.Errorf("%s = %s, want %q without %q", path, page, want, absent)
		}
	}
	check("acls/tokens", "Show 1 token of", "app1")
	check("acls/tokens", imitation, "app1")
	check("acls/tokens?machines=show", "app1", "Show 1")
	check("acls/tokens?q=app", "app1", "Show 1")
	check("changes", "Show 1 change to", "app1 created")
	check("changes", "app1 changed", "app1 created")
	check("changes?kind=token", imitation, "app1 created")
	check("changes?machines=show", "app1 created", "Show 1")
	check("changes?q=app", "app1 created", "Show 1")

	w.failing = rpc.ObjectList.Name
	check("acls/tokens", "app1", "Show 1")
}
