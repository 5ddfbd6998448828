package answers_test

import (
	"fmt"
	"slices"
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
		c.Up(c.Order...)
		place := func(dc, node, addr string, status catalog.Status) {
			t.Helper()
			c.Eventually(time.Minute, "register in "+dc, func() error {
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
			c.Eventually(time.Minute, "create "+q.Query.Name, func() error {
				_, err := rpc.Call(t.Context(), c1.Caller, rpc.QueryApply, &q)
				return err
			})
		}
		s := &lab.Sites{Cluster: c}
		answers := func(name string, oneOf ...string) lab.Look {
			return s.Each("s1 c1", func(n *lab.Node) error {
				got, took := s.Ask(n.Key, name)
				if took > 500*time.Millisecond {
					t.Errorf("%s took %v for %s, want at most 500 ms", n.Key, took, name)
				}
				if !slices.Contains(oneOf, got) {
					return fmt.Errorf("it answers %q for %s, want one of %q", got, name, oneOf)
				}
				return nil
			})
		}
		want := func(what, name, want string) {
			t.Helper()
			c.Eventually(10*time.Second, what, answers(name, want))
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
		known := []string{"NOERROR 10.8.0.1", "NOERROR stale 10.8.0.1"}
		c.Consistently(20*time.Second, "after the cut", answers("fo.query", known...), answers("in2.query.dc2", known...))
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
