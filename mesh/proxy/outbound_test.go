package proxy

import (
	"context"
	"testing"
	"testing/synctest"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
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
