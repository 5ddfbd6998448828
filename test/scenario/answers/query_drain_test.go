package answers_test

import (
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestQueryObeysADrainOnAClient checks that a drain reaches a cached result, and ends there without a server.
func TestQueryObeysADrainOnAClient(t *testing.T) {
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
		for dc, addr := range map[string]string{"dc1": "10.9.0.1", "dc2": "10.9.0.2"} {
			r := catalog.Registration{Node: &catalog.Node{Name: "n", Address: addr}, Service: &catalog.Service{Name: "web"}}
			if !c.Await(time.Minute, func() bool {
				_, err := rpc.Call(t.Context(), c1.Caller, rpc.CatalogRegister, &rpc.RegisterRequest{Target: rpc.Target{Datacenter: dc}, Registration: r})
				return err == nil
			}) {
				t.Fatalf("could not register in %s", dc)
			}
		}
		q := &query.Query{Name: "q", Service: query.Service{Service: "web", Failover: query.Failover{NearestN: 1}}}
		if _, err := rpc.Call(t.Context(), c1.Caller, rpc.QueryApply, &rpc.QueryApplyRequest{Query: q}); err != nil {
			t.Fatal(err)
		}
		want := func(after time.Duration, name, want string) {
			t.Helper()
			time.Sleep(after)
			if got := c1.Ask(name); got != want {
				t.Errorf("%s: %q, want %q", name, got, want)
			}
		}
		want(5*time.Second, "q.query", "NOERROR 10.9.0.1")
		order := catalog.DrainOrder{WholeDatacenter: true, For: time.Minute}
		if _, err := rpc.Call(t.Context(), c1.Caller, rpc.DrainStart, &rpc.DrainRequest{Order: order}); err != nil {
			t.Fatal(err)
		}
		want(200*time.Millisecond, "q.query", "NOERROR 10.9.0.2")
		want(0, "q.query.dc1", "NOERROR 10.9.0.1")
		if err := c.Kill(s1); err != nil {
			t.Fatal(err)
		}
		want(50*time.Second, "q.query", "NOERROR stale 10.9.0.2")
		want(11*time.Second, "q.query", "NOERROR stale 10.9.0.1")
	})
}
