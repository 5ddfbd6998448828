package answers_test

import (
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestOldServerDeniesNoQuery checks that a server which has had no leader since its start does not deny a prepared query (R1).
func TestOldServerDeniesNoQuery(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3", nil, func(s *lab.Sites) {
		s.Place("1s1", "web", "10.1.0.1")
		s.Prepare("1s1", "old", query.Service{Service: "web"})
		s.Settle()
		time.Sleep(2 * time.Second) // 1s3 saves its commit index, up to which it replays its log without a leader
		s.Down("1s3")
		s.Prepare("1s1", "new", query.Service{Service: "web"})
		s.Down("1s1", "1s2")
		s.Up("1s3")
		s.Expect("without a leader", "1s3", "old.query", "NOERROR stale 10.1.0.1")
		in := &rpc.QueryExecuteRequest{ReadOptions: rpc.ReadOptions{Consistency: rpc.Stale}, Query: "new", Brief: true}
		if _, err := rpc.Call(s.T.Context(), s.Nodes["1s3"].Caller, rpc.QueryExecute, in); fault.Of(err) != fault.NoLeader {
			s.T.Errorf("the call of an agent's DNS gets %v, want no leader", err)
		}
	})
}
