package answers_test

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestQueryOnClient checks that a client agent answers a prepared query from memory
// after its first use, receives changes, and still answers without servers.
func TestQueryOnClient(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		s1 := c.Add(lab.Spec{Key: "s1", Server: true, Expect: 1})
		c1 := c.Add(lab.Spec{Key: "c1", Join: []string{"s1"}})
		c.Up("s1", "c1")
		s := &lab.Sites{Cluster: c}
		place := func(node, addr string, status catalog.Status) {
			t.Helper()
			c.Eventually(30*time.Second, "register "+node, func() error {
				_, err := rpc.Call(t.Context(), c1.Caller, rpc.CatalogRegister, &rpc.RegisterRequest{
					Registration: catalog.Registration{Node: &catalog.Node{Name: node, Address: addr}, Service: &catalog.Service{Name: "web", Port: 80},
						Checks: []*catalog.Check{{CheckID: "c", ServiceID: "web", Status: status}}},
				})
				return err
			})
		}
		place("n1", "10.9.0.1", catalog.Passing)
		for _, q := range []*query.Query{
			{Name: "web-q", Service: query.Service{Service: "web"}},
			{Name: "near-q", Service: query.Service{Service: "web", Near: "n1"}},
		} {
			if _, err := rpc.Call(t.Context(), c1.Caller, rpc.QueryApply, &rpc.QueryApplyRequest{Query: q}); err != nil {
				t.Fatal(err)
			}
		}
		s.Expect("the first queries", "c1", "web-q.query near-q.query web-q.query.dc1", "NOERROR 10.9.0.1")
		s.Expect("unknown", "c1", "nope.query web-q.query.dc9", "NXDOMAIN")
		synctest.Wait()
		if took := s.Expect("from memory", "c1", "web-q.query", "NOERROR 10.9.0.1"); took != 0 {
			t.Errorf("an answer from memory took %v", took)
		}
		place("n1", "10.9.0.1", catalog.Critical)
		place("n2", "10.9.0.2", catalog.Passing)
		c.Eventually(200*time.Millisecond, "after the change", s.Answers("c1", "web-q.query near-q.query", "NOERROR 10.9.0.2"))

		c.Down("s1")
		for _, idle := range []time.Duration{3 * time.Second, 30 * time.Second, 10 * time.Minute} {
			time.Sleep(idle) // a query would renew the results
			s.Expect("no server", "c1", "web-q.query near-q.query", "NOERROR stale 10.9.0.2")
		}
		s.Expect("no server, never asked for", "c1", "other.query", "SERVFAIL")
		c.Must(c.Stop(c1), c.Start(c1))
		s.Expect("restarted without a server", "c1", "web-q.query", "NOERROR stale 10.9.0.2")

		c.Must(c.Start(s1))
		place("n3", "10.9.0.3", catalog.Passing)
		place("n2", "10.9.0.2", catalog.Critical)
		c.Eventually(30*time.Second, "the server is back", s.Answers("c1", "web-q.query", "NOERROR 10.9.0.3"))
	})
}
