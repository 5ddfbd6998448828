package readcache

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// queryServers answers a prepared query with an instance on one node, or fails if there is none.
type queryServers struct {
	mu    sync.Mutex
	node  string
	delay time.Duration
	calls int
}

func (s *queryServers) set(node string, delay time.Duration) (calls int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls, s.node, s.delay, s.calls = s.calls, node, delay, 0
	return calls
}

func (s *queryServers) Call(ctx context.Context, _ string, _, out any) error {
	s.mu.Lock()
	node, delay := s.node, s.delay
	s.calls++
	s.mu.Unlock()
	if !sleep.For(ctx, delay) || node == "" {
		return fault.NoLeader
	}
	instance := &catalog.Instance{Node: &catalog.Node{Name: node}, Service: &catalog.Service{Name: "web"}}
	*out.(*rpc.QueryExecuteReply) = rpc.QueryExecuteReply{Datacenter: "dc1", Service: "web", Instances: []*catalog.Instance{instance}}
	return nil
}

func TestCachedQueryFollowsConfirmedDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(queryServers)
		c, err := NewReplies(s, "dc1", Tokens{}, Pushed{}, nil, maxBytes)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		read := func(query string) string {
			out, err := rpc.Call(t.Context(), c, rpc.QueryExecute, &rpc.QueryExecuteRequest{ReadOptions: rpc.ReadOptions{Cached: true}, Query: query})
			if err != nil {
				return "nothing"
			}
			return out.Instances[0].Node.Name
		}
		confirms := func(node string) bool {
			drain := (&catalog.DrainOrder{Node: node}).At(time.Now())
			drain.ID = "d"
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return c.Refresh(ctx, &arrival.Change{Datacenter: "dc1", Drain: *drain})
		}
		s.set("w1", 0)
		read("q")
		if s.set("", 0); !confirms("w9") || s.set("", 0) != 0 {
			t.Error("the drain of another node was not confirmed from memory")
		}
		if confirmed, got := confirms("w1"), read("q"); confirmed || got != "w1" {
			t.Errorf("without servers: confirmed is %t, and the query gives %s; want false and w1", confirmed, got)
		}

		s.set("w1", 5*time.Second)
		var wg sync.WaitGroup
		wg.Go(func() { read("slow") })
		synctest.Wait()
		if s.set("w2", 0); !confirms("w1") {
			t.Error("with servers, the drain was not confirmed")
		}
		wg.Wait()
		s.set("", 0)
		if renewed, slow := read("q"), read("slow"); renewed != "w2" || slow != "nothing" {
			t.Errorf("in a later outage, the renewed query gives %s, and the slow one %s; want w2 and nothing", renewed, slow)
		}
	})
}
