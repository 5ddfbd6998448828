package ui

import (
	"strings"
	"testing"
	"time"

	"consul.internal/model/history"
	"consul.internal/rpc"
)

func someChange(name string) history.Comparison {
	return history.Comparison{
		Entry: history.Entry{
			ID: history.ID{Number: 7}, Time: time.Unix(7200, 0), Kind: history.Record, Verb: history.Changed, Name: name, Detail: evil,
			Author: history.Author{Via: history.ViaUpdate, Name: evil}, Versioned: true,
		},
		Differences: []history.Difference{{Field: evil, Before: []string{evil}}}, Notes: []string{evil},
	}
}

// withRevisions returns a world whose lasting history consists of the entries.
func withRevisions(entries ...history.Entry) *world {
	return &world{edit: func(reply any) error {
		if out, ok := reply.(*rpc.RevisionListReply); ok {
			out.Entries = entries
		}
		return nil
	}}
}

func TestChangeShowsRecordAndUndo(t *testing.T) {
	w := withRevisions(
		history.Entry{
			ID: history.ID{Number: 7}, Kind: history.Record, Name: "corp.example", Detail: "git.corp.example A",
			Undoes: history.ID{Number: 6}, Versioned: true,
		},
		history.Entry{ID: history.ID{Number: 8}, Kind: history.Token, Name: "pipeline"},
		history.Entry{ID: history.ID{Number: 9}, Kind: history.Policy, Author: history.Author{Via: history.ViaServers}, Versioned: true},
	)
	page := get(serve(t, w, false, Config{}), "/ui/dc1/changes").Body.String()
	for text, want := range map[string]bool{
		">git.corp.example A</a>": true, "(an undo)": true, "/7?undo": true, "/8?undo": false, "/9?undo": false,
	} {
		if got := strings.Contains(page, text); got != want {
			t.Errorf("the page contains %q: %v, want %v:\n%s", text, got, want, page)
		}
	}
}
