package answers_test

import (
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestQueryFailsOver checks that a prepared query without instances in its own
// datacenter returns those of another one, on servers and client agents, also while the
// other datacenter is unreachable.
func TestQueryFailsOver(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		s1 := c.Add(lab.Spec{Key: "s1", Server: true, Expect: 1, Flags: []string{"-datacenter=dc1"}})
		c1 := c.Add(lab.Spec{Key: "c1", Join: []string{"s1"}, Flags: []string{"-datacenter=dc1"}})
		s2 := c.Add(lab.Spec{Key: "s2", Server: true, Expect: 1, Flags: []string{"-datacenter=dc2", "-retry-join-wan=" + s1.IP}})
		for _, n := range []*lab.Node{s1, c1, s2} {
			if err := c.Start(n); err != nil {
				t.Fatal(err)
			}
		}
		call := func(what string, do func() error) {
			t.Helper()
			var err error
			if !c.Await(time.Minute, func() bool { err = do(); return err == nil }) {
				t.Fatalf("%s did not succeed within a minute: %v", what, err)
			}
		}
		place := func(dc, node, addr string, status catalog.Status) {
			t.Helper()
			call("register in "+dc, func() error {
				_, err := rpc.Call(t.Context(), c1.Caller, rpc.CatalogRegister, &rpc.RegisterRequest{
					Target: rpc.Target{Datacenter: dc}, Registration: catalog.Registration{Node: &catalog.Node{Name: node, Address: addr},
						Service: &catalog.Service{Name: "web", Port: 80},
						Checks:  []*catalog.Check{{CheckID: "c", ServiceID: "web", Status: status, Output: "long"}}},
				})
				return err
			})
		}
		place("dc2", "far", "10.8.0.1", catalog.Passing)
		for _, q := range []rpc.QueryApplyRequest{
			{Query: &query.Query{Name: "fo", Service: query.Service{Service: "web", Failover: query.Failover{NearestN: 1}}}},
			{Query: &query.Query{Name: "in2", Service: query.Service{Service: "web"}}, Target: rpc.Target{Datacenter: "dc2"}},
		} {
			call("create "+q.Query.Name, func() error {
				_, err := rpc.Call(t.Context(), c1.Caller, rpc.QueryApply, &q)
				return err
			})
		}
		want := func(what, name, want string) {
			t.Helper()
			for _, n := range []*lab.Node{s1, c1} {
				var got string
				start := time.Now()
				if !c.Await(10*time.Second, func() bool { start = time.Now(); got = n.Ask(name); return got == want }) {
					t.Errorf("%s: %s answers %q for %s, want %q", what, n.Key, got, name, want)
				}
				if took := time.Since(start); took > 500*time.Millisecond {
					t.Errorf("%s: %s took %v for %s", what, n.Key, took, name)
				}
			}
		}
		want("failed over", "fo.query", "NOERROR 10.8.0.1")
		want("a query of dc2", "in2.query.dc2", "NOERROR 10.8.0.1")
		want("the same query in dc1", "in2.query", "NXDOMAIN")
		full, err := rpc.Call(t.Context(), c1.Caller, rpc.QueryExecute, &rpc.QueryExecuteRequest{Query: "fo"})
		if err != nil || full.Datacenter != "dc2" || full.Failovers != 1 || len(full.Instances) != 1 || full.Instances[0].Checks[0].Output != "long" {
			t.Errorf("executed: %+v, %v", full, err)
		}

		c.Net.Cut(s1.IP, s2.IP)
		c.Net.Cut(c1.IP, s2.IP)
		for began := time.Now(); time.Since(began) < 20*time.Second; time.Sleep(70 * time.Millisecond) {
			for _, n := range []*lab.Node{s1, c1} {
				for _, name := range []string{"fo.query", "in2.query.dc2"} {
					start := time.Now()
					if got := n.Ask(name); got != "NOERROR 10.8.0.1" && got != "NOERROR stale 10.8.0.1" {
						t.Errorf("%v after the cut %s answers %q for %s", time.Since(began), n.Key, got, name)
					}
					if took := time.Since(start); took > 500*time.Millisecond {
						t.Errorf("%v after the cut %s took %v for %s", time.Since(began), n.Key, took, name)
					}
				}
			}
		}
		want("cut off", "fo.query", "NOERROR stale 10.8.0.1")
		want("cut off", "in2.query.dc2", "NOERROR stale 10.8.0.1")
		place("", "near", "10.9.0.1", catalog.Passing)
		want("an instance in the own datacenter", "fo.query", "NOERROR 10.9.0.1")

		c.Net.HealAll()
		place("", "near", "10.9.0.1", catalog.Critical)
		place("dc2", "far", "10.8.0.2", catalog.Passing)
		want("connected again", "fo.query", "NOERROR 10.8.0.2")
		want("connected again", "in2.query.dc2", "NOERROR 10.8.0.2")
	})
}
