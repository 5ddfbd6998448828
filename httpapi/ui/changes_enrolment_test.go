package ui

import (
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/history"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

func TestEnrolmentIsOneChange(t *testing.T) {
	now := time.Now()
	machine := func(verb string) *history.Change {
		return &history.Change{Kind: history.Object, ID: trust.KindMachines, Detail: trust.KindMachines, Name: "65bfbfa7.29ba905c8b00d6a9",
			Verb: verb, Node: "app1", Machine: &history.Machine{Parts: []string{"t1", "f5cb"}}}
	}
	changes := []*history.Change{
		machine(history.Deleted),
		{Kind: history.Token, ID: "t1", Name: "Agent token", Verb: history.Deleted},
		{Kind: history.Node, Node: "app1", Name: "app1", Verb: history.Deleted},
		{Kind: history.Check, ID: catalog.SerfHealth, Name: "Serf", Node: "app1", Verb: history.Changed, From: catalog.Passing, To: catalog.Critical},
		{Kind: history.Node, Node: "app1", Name: "app1", Verb: history.Changed},
		{Kind: history.Check, ID: catalog.SerfHealth, Name: "Serf", Node: "app1", Verb: history.Created, To: catalog.Passing},
		{Kind: history.Node, Node: "app1", Name: "app1", Verb: history.Created},
		{Kind: history.Node, Node: "app2", Name: "app2", Verb: history.Created},
		{Kind: history.Token, ID: "t1", Name: "Agent token", Verb: history.Created},
		{Kind: history.Token, ID: "t2", Name: "Agent token of the enrolled machine app1 in dc1", Verb: history.Created},
		{Kind: history.Object, ID: trust.KindInvitations, Detail: trust.KindInvitations, Name: "f5cb", Verb: history.Deleted},
		machine(history.Created),
		{Kind: history.Object, ID: trust.KindInvitations, Detail: trust.KindInvitations, Name: "f5cb", Verb: history.Created},
	}
	for _, c := range changes {
		c.At = now
	}
	changes = append(changes, &history.Change{Kind: history.Node, Node: "app1", Name: "app1", Verb: history.Changed, At: now.Add(-time.Hour / 2)})
	h := serve(t, &world{edit: func(reply any) error {
		if out, ok := reply.(*rpc.HistoryReply); ok {
			out.Changes = changes
		} else if out, ok := reply.(*rpc.RevisionListReply); ok {
			out.Entries = nil
		}
		return nil
	}}, false, Config{})
	page := get(h, "/ui/dc1/changes").Body.String()
	words := wordsOf(page)
	for _, want := range []string{
		"machine app1 revoked in 2 steps", "machine app1 enrolled in 5 steps", "invitation f5cb created", "passing → critical",
		"node app2 created", "token Agent token of the enrolled machine app1", "node app1 changed",
	} {
		if !strings.Contains(words, want) {
			t.Errorf("%q is not in %s", want, words)
		}
	}
	if got := strings.Count(page, "<tr data-key"); got != 7 || strings.Contains(words, "29ba905c") {
		t.Errorf("got %d rows, want 7 without a raw ID: %s", got, words)
	}
	if got := strings.Count(get(h, "/ui/dc1/changes?q=app1").Body.String(), "<tr data-key"); got != len(changes) {
		t.Errorf("a search shows %d rows, want all %d that the server has found", got, len(changes))
	}
}
