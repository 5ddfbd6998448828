package revisions

import (
	"cmp"
	"context"
	"slices"
	"time"

	"consul.internal/internal/warning"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

// Selection chooses the rows of a Timeline. Only Last is required.
type Selection struct {
	rpc.ReadOptions
	Last  time.Duration
	Until time.Time
	// At replaces Last and Until by the minutes around a moment, and asks what was failing then.
	At                    time.Time
	Kind                  history.Kind
	Search, Service, Node string
	Limit                 int
	OnlyHealth            bool // leaves out what a server keeps only in memory, such as keys and sessions
}

// Timeline is the lasting history of the configuration, merged with one server's record of health and its other changes.
type Timeline struct {
	*rpc.HistoryReply       // Excerpt is nil if the server runs release 0.8.0
	Rows              []Row // newest first
	Warnings          warning.List
	// Unread says why the rows lack the configuration's history. They then have the changes that the server remembers instead.
	Unread error
}

// Row is a change. Revision is set if it belongs to the configuration's history.
type Row struct {
	*history.Change
	Revision *history.Entry
}

// Entry returns the row as the HTTP API shows it.
func (r Row) Entry() history.Entry {
	if r.Revision != nil {
		return *r.Revision
	}
	return r.AsEntry()
}

// ReadTimeline reads both histories. It fails only if the server's own changes cannot be read.
func ReadTimeline(ctx context.Context, c rpc.Caller, s Selection) (*Timeline, error) {
	if !s.At.IsZero() {
		s.Last, s.Until = max(time.Since(s.At), 0)+history.Around, s.At.Add(history.Around)
	}
	own, err := rpc.Call(ctx, c, rpc.HistoryList, &rpc.HistoryRequest{
		ReadOptions: s.ReadOptions, Last: s.Last, Kind: s.Kind, Search: s.Search, Service: s.Service, Node: s.Node, OnlyHealth: s.OnlyHealth,
		Window: &history.Window{Until: s.Until, At: s.At, Limit: s.Limit},
	})
	if err != nil {
		return nil, err
	}
	t, changes := &Timeline{HistoryReply: own}, own.Changes
	if own.Excerpt != nil {
		changes = own.Excerpt.Changes
	}
	hasRevisions := s.Service+s.Node == "" && (s.Kind == "" || slices.Contains(history.LastingKinds(), s.Kind))
	if hasRevisions {
		t.addRevisions(ctx, c, s)
	}
	for _, change := range changes {
		if !change.Lasting || !hasRevisions || t.Unread != nil {
			t.Rows = append(t.Rows, Row{Change: change})
		}
	}
	t.Rows = slices.DeleteFunc(t.Rows, func(r Row) bool { return !s.Until.IsZero() && r.At.After(s.Until) }) // release 0.8.0 sends them
	slices.SortStableFunc(t.Rows, func(a, b Row) int { return cmp.Compare(b.At.UnixMilli(), a.At.UnixMilli()) })
	return t, nil
}

func (t *Timeline) addRevisions(ctx context.Context, c rpc.Caller, s Selection) {
	out, err := rpc.Call(ctx, c, rpc.RevisionList, &rpc.RevisionListRequest{
		ReadOptions: s.ReadOptions, Since: s.Last, Until: s.Until, Kind: s.Kind, Search: s.Search, Limit: s.Limit,
	})
	if t.Unread = err; err != nil {
		return
	}
	t.Warnings = out.Warnings
	for _, e := range out.Entries {
		change := &history.Change{At: e.Time, Kind: e.Kind, Verb: e.Verb, ID: e.Object, Name: e.Name, Detail: e.Detail, Accessor: e.Author.Accessor}
		t.Rows = append(t.Rows, Row{change, &e})
	}
}
