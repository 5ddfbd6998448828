package view_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/changefeed"
	"consul.internal/model/query"
	"consul.internal/view"
)

func withQueries(c *view.MirrorConfig, _ *view.MirrorDeps) { c.Queries = true }

func setQuery(name string) changefeed.Change {
	list := query.ListOf(slices.Values([]*query.Query{{Name: name}}))
	return changefeed.Change{Op: changefeed.DocumentSet, Document: &changefeed.Document{Queries: list}}
}

// queryOf returns the names of the queries that a mirror has.
func queryOf(t *testing.T, m *view.Mirror) string {
	synctest.Wait()
	if list, _ := m.Queries(t.Context()); list != nil && list.Withheld {
		return "withheld"
	} else if list != nil {
		var names []string
		for _, q := range list.Queries {
			names = append(names, q.Name)
		}
		return strings.Join(names, " ")
	}
	return "none"
}

// TestQueriesAreNotAskedOfPreviousRelease matters because such a server ends the session.
func TestQueriesAreNotAskedOfPreviousRelease(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""), setQuery("q"))
		path := newNetwork(s)
		var old atomic.Bool
		relay := newMirror(t, sourceFunc(func(ctx context.Context) (view.Session, error) {
			return as(path, view.Peer{NoQueries: old.Load()})(ctx)
		}), remote, withQueries)
		client := newMirror(t, &relays{list: []*view.Relay{view.NewRelay(relay, view.DefaultFeedConfig())}}, remote, withQueries)
		for _, name := range []string{"q", "withheld", "q"} {
			old.Store(name == "withheld")
			path.count(func() { clear(path.asks) })
			path.drop()
			time.Sleep(10 * time.Second)
			want(t, "the relay", queryOf(t, relay), name)
			want(t, "its client", queryOf(t, client)+", "+ask(t, client, "web"), name+", web: a/w")
			path.count(func() {
				if n := path.asks[view.QueriesSubject()]; old.Load() && n > 0 {
					t.Errorf("the old server was asked %d times", n)
				}
			})
		}
	})
}

func TestRelayChecksTheRightToReadQueries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer()
		s.apply(5, set("a", "w", "web", ""), setQuery("q"))
		var allowed atomic.Bool
		relay := view.NewRelay(newMirror(t, newNetwork(s), remote, withQueries, func(c *view.MirrorConfig, _ *view.MirrorDeps) {
			c.Secret, c.CheckSecret = "server", true
			c.MayShare = func(context.Context, string, string, string) (bool, error) { return true, nil }
			c.ReadsQueries = func(context.Context, string, string) bool { return allowed.Load() }
		}), view.DefaultFeedConfig())
		client := newMirror(t, &relays{list: []*view.Relay{relay}}, remote, withQueries)
		for _, name := range []string{"none", "q", "none"} {
			allowed.Store(name == "q")
			relay.Reauthorize(t.Context())
			time.Sleep(10 * time.Second)
			want(t, "the client", queryOf(t, client)+", "+ask(t, client, "web"), name+", web: a/w")
		}
	})
}

func TestFilterHidesQueries(t *testing.T) {
	s := newServer()
	s.apply(5, setQuery("q"))
	all := func(string) bool { return true }
	for rules, filter := range map[string]view.Filter{"all": {}, "no queries": {HidesQueries: true}, "some names": {Service: all, Node: all}} {
		l := view.NewLocal("dc1", s.dir).Filtered()
		l.SetFilter(filter, nil)
		if list, _ := l.Queries(t.Context()); (list != nil) != (rules == "all") {
			t.Errorf("a token that reads %s gets %v", rules, list)
		}
	}
}

func TestQueriesAwaitTheRestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		old, rebuilt := newServer(), newServer()
		old.apply(5, setQuery("old"))
		rebuilt.cluster, rebuilt.epoch = "c2", 0
		rebuilt.apply(2, set("a", "w", "web", ""))
		path := newNetwork(old)
		m := newMirror(t, path, withQueries)
		want(t, "before", queryOf(t, m), "old")
		path.count(func() { path.servers = []*server{rebuilt} })
		path.drop()
		time.Sleep(time.Minute)
		want(t, "in the empty cluster", queryOf(t, m), "old")
		rebuilt.apply(3, setQuery("new"))
		want(t, "after a first query", queryOf(t, m), "new old")
		rebuilt.apply(4, setQuery("renamed"))
		want(t, "after its renaming", queryOf(t, m), "renamed old")
		third := newServer()
		third.cluster, third.epoch = "c3", 0
		third.apply(2, set("a", "w", "web", ""))
		path.count(func() { path.servers = []*server{third} })
		path.drop()
		time.Sleep(time.Minute) // the mirror meets the third cluster, within the restore window
		want(t, "after a second rebuild", queryOf(t, m), "renamed old")
		third.apply(3, setQuery("last"))
		want(t, "after its first query", queryOf(t, m), "last renamed old")
		time.Sleep(2 * time.Hour)
		want(t, "when no restore has come", queryOf(t, m), "last")
	})
}
