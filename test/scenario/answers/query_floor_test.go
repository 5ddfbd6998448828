package answers_test

import (
	"testing"
	"time"

	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestLeaderAnswersAboveFloor watches a result that no server has, as after all disks were put back.
func TestLeaderAnswersAboveFloor(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3", nil, func(s *lab.Sites) {
		s.Prepare("1s1", "web", query.Service{Service: "web"})
		s.Settle()
		for _, n := range s.Running(true) {
			in := &rpc.QueryExecuteRequest{ReadOptions: rpc.ReadOptions{Consistency: rpc.Stale}, Query: "web", Brief: true}
			in.Floor = lab.Insist(s, n.Key, rpc.QueryExecute, in).Applied
			if got := lab.Insist(s, n.Key, rpc.QueryExecute, in); got.Leads != n.Store.IsLeader() {
				s.T.Errorf("at its own position, %s replies with Leads = %t", n.Key, got.Leads)
			}
			in.Floor.Index += 100
			in.MinIndex = in.Floor.Index
			if got := lab.Insist(s, n.Key, rpc.QueryExecute, in); !got.Leads || got.NotModified {
				s.T.Errorf("below the floor, %s replies with %+v, want the leader's result at once", n.Key, got)
			}
		}
	})
}

// TestFailoverResultNeverGoesBack moves a client agent to a server that has missed the last change of a lost datacenter by a moment.
func TestFailoverResultNeverGoesBack(t *testing.T) {
	t.Parallel()
	for name, near := range map[string][2]string{"at the agent": {}, "at the servers": {"n", "n"}, "passing to the agent": {"n", ""}} {
		t.Run(name, func(t *testing.T) { testFailoverResult(t, near) })
	}
}

// testFailoverResult gives the query the values of Near before and after the agent's restart.
func testFailoverResult(t *testing.T, near [2]string) {
	lab.WithSites(t, "1s1 1s2 1s3 1c1 2s1", nil, func(s *lab.Sites) {
		db := query.Service{Service: "db", Near: near[0], Failover: query.Failover{Datacenters: []string{"dc2"}}}
		id := s.Prepare("1s1", "db", db)
		s.Place("2s1", "db", "10.9.0.1")
		s.Sever("1c1", "1s3")
		s.Eventually(10*time.Second, "at first", s.Answers("1s1 1s2 1s3 1c1", "db.query", "NOERROR 10.9.0.1"))
		s.Sever("1s3", "2")
		s.Place("2s1", "db", "10.9.0.2")
		s.Eventually(lab.Freshness, "after the change", s.Answers("1c1", "db.query", "NOERROR 10.9.0.2"))
		s.Down("2s1")
		s.Eventually(5*time.Second, "1s3 has missed it", s.Answers("1s3", "db.query", "NOERROR stale 10.9.0.1"))
		s.Down("1c1")
		db.Near = near[1]
		lab.Insist(s, "1s1", rpc.QueryApply, &rpc.QueryApplyRequest{Op: rpc.QueryUpdate, Query: &query.Query{ID: id, Name: "db", Service: db}})
		s.Mend("1c1", "1s3")
		s.Sever("1c1", "1s1")
		s.Sever("1c1", "1s2")
		s.Up("1c1")
		s.Consistently(10*time.Second, "at 1s3", s.Answers("1c1", "db.query", "NOERROR stale 10.9.0.2"))
	})
}
