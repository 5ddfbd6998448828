package daemon_test

import (
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
)

// leaveWithLagging lets 1s3 miss some changes, and then leaves the client agents with only that server.
func (s *sites) leaveWithLagging(change func()) {
	s.sever("1s3", "")
	time.Sleep(10 * time.Second)
	change()
	s.down("1s1", "1s2")
	time.Sleep(10 * time.Second)
	s.mend("1s3", "")
	time.Sleep(time.Minute)
}

func TestLaggingServerUndoesNoFailover(t *testing.T) {
	t.Parallel()
	withSites(t, "1s1 1s2 1s3 1c1 2s1", nil, func(s *sites) {
		s.place("1s1", "web", "10.1.0.1")
		s.place("2s1", "web", "10.2.0.1")
		s.prepare("1s1", "web", query.Service{Service: "web", Failover: query.Failover{NearestN: 1}})
		time.Sleep(time.Second)
		s.leaveWithLagging(func() {
			insist(s, "1s1", rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "node-web"}})
			time.Sleep(time.Second)
			s.expect("after the failover", "1c1", "web.query", "NOERROR 10.2.0.1")
		})
		s.expect("with the lagging server", "1c1", "web.query", "NOERROR stale 10.2.0.1")
	})
}

// TestLaggingServerRefusesNoNewToken executes a query as DNS does. A refusal would make the agent drop its last result.
func TestLaggingServerRefusesNoNewToken(t *testing.T) {
	withPromotable(t, "1s1 1s2 1s3 1c1", promotable, func(s *sites) {
		in := &rpc.QueryExecuteRequest{Query: s.prepare("1s1", "web", query.Service{Service: "web"}), Brief: true}
		in.Consistency, in.Token = rpc.Stale, "unknown"
		time.Sleep(time.Second)
		want := func(kind fault.Kind) {
			if _, err := rpc.Call(s.t.Context(), s.nodes["1c1"].d.Caller(), rpc.QueryExecute, in); fault.Of(err) != kind {
				s.t.Errorf("token %s: %v, want %s", in.Token, err, kind)
			}
		}
		want(fault.Denied)
		s.leaveWithLagging(func() { in.Token = s.manager("1s1", "new", false).SecretID })
		want(fault.NoLeader)
	})
}
