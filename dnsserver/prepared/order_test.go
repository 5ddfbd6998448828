package prepared

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/harness"
)

// replica is a server that has heard from a leader just now, whatever it has applied.
type replica struct {
	reply rpc.QueryExecuteReply
	floor query.Position // of the last request
	err   error
}

func (r *replica) Call(_ context.Context, _ string, in, out any) error {
	r.floor, *out.(*rpc.QueryExecuteReply) = in.(*rpc.QueryExecuteRequest).Floor, r.reply
	return r.err
}

func (r *replica) has(node string, at query.Position, leads bool) {
	r.reply = rpc.QueryExecuteReply{ReadMeta: rpc.ReadMeta{Index: at.Index}, Service: "web", Datacenter: "dc1", Applied: at, Leads: leads}
	if node != "" {
		r.reply.Instances = []*catalog.Instance{{Node: &catalog.Node{Name: node}, Service: &catalog.Service{Name: "web"}}}
	}
}

func TestPositionsOrderResults(t *testing.T) {
	for name, c := range map[string]struct {
		node, cluster string
		index         uint64
		leads         bool
		want          string
	}{
		"a later result":             {"next", "a", 95, false, "next"},
		"an earlier result":          {"next", "a", 80, false, "cached"},
		"an earlier, empty result":   {"", "a", 80, false, "cached"},
		"a leader that was put back": {"next", "a", 80, true, "next"},
		"another cluster":            {"next", "b", 80, false, "next"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, first, ask := new(replica), query.Position{Cluster: "a", Index: 90}, authdns.PreparedQuery{Name: "db"}
			q := &Servers{Views: newSession{}, Caller: r, Token: func() string { return "" }, AsksPrimary: func() bool { return false }}
			cache := q.NewCache()
			defer cache.Close()
			r.has("cached", first, false)
			harness.Good(cache.Execute(t.Context(), ask))(t)
			r.has(c.node, query.Position{Cluster: c.cluster, Index: c.index}, c.leads)
			got := harness.Good(cache.Execute(t.Context(), ask))(t)
			if len(got.Instances) != 1 || got.Instances[0].Node.Name != c.want || got.Stale != (c.want == "cached") {
				t.Errorf("%s: got %+v, want the %s instance, which is stale if it was cached", name, got, c.want)
			}
			if r.floor != first {
				t.Errorf("%s: the request has the floor %v, want %v", name, r.floor, first)
			}
		})
	}
}

func TestEmptyResultOutlivesRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, path := new(replica), filepath.Join(t.TempDir(), "queries")
		// restartAndAsk returns the result of a new process whose server is at an index.
		restartAndAsk := func(node string, index uint64) authdns.Result {
			q := &Servers{Views: newSession{}, Caller: r, Token: func() string { return "" }, AsksPrimary: func() bool { return false }}
			cache := q.NewCache()
			defer cache.Close()
			harness.Must(t, cache.Open(t.Context(), path, "", zap.NewNop()))
			r.has(node, query.Position{Cluster: "a", Index: index}, false)
			return harness.Good(cache.Execute(t.Context(), authdns.PreparedQuery{Name: "db"}))(t)
		}
		restartAndAsk("removed", 80)
		restartAndAsk("", 90)
		if got := restartAndAsk("removed", 80); len(got.Instances) > 0 || !got.Stale {
			t.Errorf("from a lagging server: got %+v, want a stale, empty result", got)
		}
		if got := restartAndAsk("next", 95); len(got.Instances) != 1 {
			t.Errorf("from a later state: got %+v, want its instance", got)
		}
	})
}

// TestEditedQueryDropsFormerService lets the datacenter of a cached result fall silent, and then gives the query another service.
func TestEditedQueryDropsFormerService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for service, kept := range map[string]bool{"web": true, "other": false} {
			r, ask := new(replica), authdns.PreparedQuery{Name: "db"}
			q := &Servers{Views: newSession{}, Caller: r, Token: func() string { return "" }, AsksPrimary: func() bool { return false }}
			cache := q.NewCache()
			defer cache.Close()
			r.has("cached", query.Position{Cluster: "a", Index: 80}, false)
			r.reply.Datacenter = "dc2"
			harness.Good(cache.Execute(t.Context(), ask))(t)
			r.has("", query.Position{Cluster: "a", Index: 90}, false)
			r.reply.Service, r.reply.Unknown = service, []string{"dc2"}
			if got, err := cache.Execute(t.Context(), ask); (err == nil) != kept || (len(got.Instances) > 0) != kept {
				t.Errorf("for the service %s: got %+v and the error %v; want the cached instance: %t", service, got, err, kept)
			}
		}
	})
}

// TestOlderServerAfterRefusal meets a server that has missed both a change and the end of the token.
func TestOlderServerAfterRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, ask := new(replica), authdns.PreparedQuery{Name: "db"}
		q := &Servers{Views: newSession{}, Caller: r, Token: func() string { return "" }, AsksPrimary: func() bool { return false }}
		cache := q.NewCache()
		defer cache.Close()
		for _, step := range []struct {
			index       uint64
			reply, want error
		}{{90, nil, nil}, {95, acl.ErrNoToken(), ErrRefused}, {80, nil, ErrRefused}, {100, nil, nil}} {
			r.has("n", query.Position{Cluster: "a", Index: step.index}, false)
			r.err = step.reply
			if got, err := cache.Execute(t.Context(), ask); !errors.Is(err, step.want) || (err == nil) != (len(got.Instances) == 1) {
				t.Errorf("at index %d: got %+v and the error %v, want the error %v", step.index, got, err, step.want)
			}
		}
	})
}
