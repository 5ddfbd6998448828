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
	s.Settle("1s1", "1s2", "1c")
	change()
	s.Down("1s1", "1s2")
	time.Sleep(lossTime)
	s.Mend("1s3", "")
}

func TestLaggingServerUndoesNoFailover(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3 1c1 2s1", nil, func(s *lab.Sites) {
		s.Place("1s1", "web", "10.1.0.1")
		s.Place("2s1", "web", "10.2.0.1")
		s.Prepare("1s1", "web", query.Service{Service: "web", Failover: query.Failover{NearestN: 1}})
		s.Settle()
		leaveWithLagging(s, func() {
			lab.Insist(s, "1s1", rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "node-web"}})
			s.Eventually(time.Second, "after the failover", s.Answers("1c1", "web.query", "NOERROR 10.2.0.1"))
		})
		s.Consistently(time.Minute, "with the lagging server", s.Answers("1c1", "web.query", "NOERROR stale 10.2.0.1"))
	})
}

// TestLaggingServerRefusesNoNewToken executes a query as DNS does. A refusal would make the agent drop its last result.
func TestLaggingServerRefusesNoNewToken(t *testing.T) {
	lab.WithPromotable(t, "1s1 1s2 1s3 1c1", lab.Promotable, func(s *lab.Sites) {
		in := &rpc.QueryExecuteRequest{Query: s.Prepare("1s1", "web", query.Service{Service: "web"}), Brief: true}
		in.Consistency, in.Token = rpc.Stale, "unknown"
		s.Settle()
		want := func(kind fault.Kind) {
			if _, err := rpc.Call(s.T.Context(), s.Nodes["1c1"].Caller, rpc.QueryExecute, in); fault.Of(err) != kind {
				s.T.Errorf("token %s: %v, want %s", in.Token, err, kind)
			}
		}
		want(fault.Denied)
		leaveWithLagging(s, func() { in.Token = s.Manager("1s1", "new", false).SecretID })
		time.Sleep(longOutage) // the agent turns to 1s3; before that, no call could be refused
		want(fault.NoLeader)
	})
}
