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
		for _, n := range []*lab.Node{s1, c1} {
			if err := c.Start(n); err != nil {
				t.Fatal(err)
			}
		}
		place := func(node, addr string, status catalog.Status) {
			t.Helper()
			if !c.Await(30*time.Second, func() bool {
				_, err := rpc.Call(t.Context(), c1.Caller, rpc.CatalogRegister, &rpc.RegisterRequest{
					Registration: catalog.Registration{Node: &catalog.Node{Name: node, Address: addr}, Service: &catalog.Service{Name: "web", Port: 80},
						Checks: []*catalog.Check{{CheckID: "c", ServiceID: "web", Status: status}}},
				})
				return err == nil
			}) {
				t.Fatalf("%s cannot be registered", node)
			}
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
		want := func(what, name, want string) {
			t.Helper()
			if got := c1.Ask(name); got != want {
				t.Errorf("%s: %q, want %q", what, got, want)
			}
		}
		want("the first", "web-q.query", "NOERROR 10.9.0.1")
		want("near", "near-q.query", "NOERROR 10.9.0.1")
		want("of the datacenter by name", "web-q.query.dc1", "NOERROR 10.9.0.1")
		want("unknown", "nope.query", "NXDOMAIN")
		want("unknown datacenter", "web-q.query.dc9", "NXDOMAIN")
		synctest.Wait()
		start := time.Now()
		want("from memory", "web-q.query", "NOERROR 10.9.0.1")
		if took := time.Since(start); took != 0 {
			t.Errorf("an answer from memory took %v", took)
		}
		place("n1", "10.9.0.1", catalog.Critical)
		place("n2", "10.9.0.2", catalog.Passing)
		time.Sleep(200 * time.Millisecond)
		want("after the change", "web-q.query", "NOERROR 10.9.0.2")
		want("near, after the change", "near-q.query", "NOERROR 10.9.0.2")

		if err := c.Kill(s1); err != nil {
			t.Fatal(err)
		}
		for _, after := range []time.Duration{3 * time.Second, 30 * time.Second, 10 * time.Minute} {
			time.Sleep(after)
			want("no server", "web-q.query", "NOERROR stale 10.9.0.2")
			want("no server, near", "near-q.query", "NOERROR stale 10.9.0.2")
		}
		want("no server, never asked for", "other.query", "SERVFAIL")
		if err := c.Stop(c1); err != nil {
			t.Fatal(err)
		}
		if err := c.Start(c1); err != nil {
			t.Fatal(err)
		}
		want("restarted without a server", "web-q.query", "NOERROR stale 10.9.0.2")

		if err := c.Start(s1); err != nil {
			t.Fatal(err)
		}
		place("n3", "10.9.0.3", catalog.Passing)
		place("n2", "10.9.0.2", catalog.Critical)
		if !c.Await(30*time.Second, func() bool { return c1.Ask("web-q.query") == "NOERROR 10.9.0.3" }) {
			t.Errorf("after the server is back: %q", c1.Ask("web-q.query"))
		}
	})
}
