package answers_test

import (
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestQueryObeysADrainOnAClient checks that a drain reaches a cached result, and ends there without a server.
func TestQueryObeysADrainOnAClient(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1 2s1", nil, func(s *lab.Sites) {
		s.Prepare("1c1", "q", query.Service{Service: "web", Failover: query.Failover{NearestN: 1}})
		s.PlaceEverywhere()
		s.Expect("at first", "1c1", "q.query", "NOERROR 10.9.0.1")
		order := catalog.DrainOrder{WholeDatacenter: true, For: time.Minute}
		out, err := rpc.Call(s.T.Context(), s.Nodes["1c1"].Caller, rpc.DrainStart, &rpc.DrainRequest{Order: order})
		s.Must(err)
		s.Eventually(200*time.Millisecond, "drained", s.Answers("1c1", "q.query", "NOERROR 10.9.0.2"))
		s.Expect("drained", "1c1", "q.query.dc1", "NOERROR 10.9.0.1")
		s.Down("1s1")
		time.Sleep(time.Until(out.Drain.Until) - 10*time.Second)
		s.Expect("before the end", "1c1", "q.query", "NOERROR stale 10.9.0.2")
		time.Sleep(time.Until(out.Drain.Until) + time.Second)
		s.Expect("after the end", "1c1", "q.query", "NOERROR stale 10.9.0.1")
	})
}
