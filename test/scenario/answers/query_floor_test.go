package answers_test

import (
	"testing"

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
