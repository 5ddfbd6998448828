package proxy

import (
	"context"
	"testing"
	"testing/synctest"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// queryAnswer is a Source with one answer for all prepared queries.
type queryAnswer struct {
	Source
	instances int
	err       error
}

func (q queryAnswer) Query(context.Context, string, string, string) (Result, error) {
	return Result{Instances: make([]*catalog.Instance, q.instances)}, q.err
}

func TestOutageKeepsTheLastAnswerOfAQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, last := range []queryAnswer{{instances: 1}, {instances: 0}, {err: fault.Denied}, {err: fault.NotFound}} {
			a := &attempts{link: &link{p: new(Proxy), sidecar: &sidecar{token: func() string { return "" }}}, route: new(route)}
			var found []group
			for _, a.p.deps.Source = range []Source{queryAnswer{instances: 2}, last, queryAnswer{err: fault.Unavailable}} {
				found, _ = a.find(t.Context(), target{name: "db", query: true}, false)
			}
			if len(found) != last.instances {
				t.Errorf("%d instances in an outage after an answer with %d and error %v", len(found), last.instances, last.err)
			}
		}
	})
}

func TestOutageSpreadsTheConnectionsOfAQuery(t *testing.T) {
	w := newWorld(nil)
	for range 3 {
		w.add("dc1", "db", "a", 1, catalog.Passing)
	}
	w.drain("dc1", "elsewhere")
	all := w.instances[[2]string{"dc1", "db"}]
	sites := []steer.Site{{Datacenter: "dc1", Instances: all, Drains: w.drains["dc1"]}}
	for name, tt := range map[string]struct {
		last Result
		want int // instances that get connections
	}{
		"plain":             {Result{Instances: all}, 3},
		"Near":              {Result{Instances: all, Sorted: true}, 1},
		"a drain":           {Result{Instances: all, Candidates: &steer.Candidates{Sites: sites}}, 3},
		"a drain, and Near": {Result{Instances: all, Sorted: true, Candidates: &steer.Candidates{Sites: sites, Sorted: true}}, 1},
	} {
		a, got := w.caller(""), map[int]bool{}
		a.p.deps.Source = queryAnswer{err: fault.Unavailable}
		a.route.lastQuery.Store(&tt.last)
		for range 200 {
			for port := range a.firstAttempts(target{name: "q", query: true}, 1) {
				got[port] = true
			}
		}
		if len(got) != tt.want || !got[1] {
			t.Errorf("%s: the connections went to %v, want %d instances", name, got, tt.want)
		}
	}
}
