package answers_test

import (
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// leaveWithLagging lets 1s3 miss some changes, and then leaves the client agents with only that server.
func leaveWithLagging(s *lab.Sites, change func()) {
	s.Sever("1s3", "")
	time.Sleep(10 * time.Second)
	change()
	s.Down("1s1", "1s2")
	time.Sleep(10 * time.Second)
	s.Mend("1s3", "")
	time.Sleep(time.Minute)
}

func TestLaggingServerUndoesNoFailover(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3 1c1 2s1", nil, func(s *lab.Sites) {
		s.Place("1s1", "web", "10.1.0.1")
		s.Place("2s1", "web", "10.2.0.1")
		s.Prepare("1s1", "web", query.Service{Service: "web", Failover: query.Failover{NearestN: 1}})
		time.Sleep(time.Second)
		leaveWithLagging(s, func() {
			lab.Insist(s, "1s1", rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "node-web"}})
			time.Sleep(time.Second)
			s.Expect("after the failover", "1c1", "web.query", "NOERROR 10.2.0.1")
		})
		s.Expect("with the lagging server", "1c1", "web.query", "NOERROR stale 10.2.0.1")
	})
}

// TestLaggingServerRefusesNoNewToken executes a query as DNS does. A refusal would make the agent drop its last result.
func TestLaggingServerRefusesNoNewToken(t *testing.T) {
	lab.WithPromotable(t, "1s1 1s2 1s3 1c1", lab.Promotable, func(s *lab.Sites) {
		in := &rpc.QueryExecuteRequest{Query: s.Prepare("1s1", "web", query.Service{Service: "web"}), Brief: true}
		in.Consistency, in.Token = rpc.Stale, "unknown"
		time.Sleep(time.Second)
		want := func(kind fault.Kind) {
			if _, err := rpc.Call(s.T.Context(), s.Nodes["1c1"].Caller, rpc.QueryExecute, in); fault.Of(err) != kind {
				s.T.Errorf("token %s: %v, want %s", in.Token, err, kind)
			}
		}
		want(fault.Denied)
		leaveWithLagging(s, func() { in.Token = s.Manager("1s1", "new", false).SecretID })
		want(fault.NoLeader)
	})
}
