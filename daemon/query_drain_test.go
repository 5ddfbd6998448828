package daemon_test

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
)

// TestQueryObeysADrainOnAClient checks that a drain reaches a cached result, and ends there without a server.
func TestQueryObeysADrainOnAClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		s1 := c.add(spec{key: "s1", server: true, expect: 1, flags: []string{"-datacenter=dc1"}})
		c1 := c.add(spec{key: "c1", join: []string{"s1"}, flags: []string{"-datacenter=dc1"}})
		s2 := c.add(spec{key: "s2", server: true, expect: 1, flags: []string{"-datacenter=dc2", "-retry-join-wan=" + s1.ip}})
		for _, n := range []*labNode{s1, c1, s2} {
			if err := c.start(n); err != nil {
				t.Fatal(err)
			}
		}
		for dc, addr := range map[string]string{"dc1": "10.9.0.1", "dc2": "10.9.0.2"} {
			r := catalog.Registration{Node: &catalog.Node{Name: "n", Address: addr}, Service: &catalog.Service{Name: "web"}}
			if !c.await(time.Minute, func() bool {
				_, err := rpc.Call(t.Context(), c1.d.Caller(), rpc.CatalogRegister, &rpc.RegisterRequest{Target: rpc.Target{Datacenter: dc}, Registration: r})
				return err == nil
			}) {
				t.Fatalf("could not register in %s", dc)
			}
		}
		q := &query.Query{Name: "q", Service: query.Service{Service: "web", Failover: query.Failover{NearestN: 1}}}
		if _, err := rpc.Call(t.Context(), c1.d.Caller(), rpc.QueryApply, &rpc.QueryApplyRequest{Query: q}); err != nil {
			t.Fatal(err)
		}
		want := func(after time.Duration, name, want string) {
			t.Helper()
			time.Sleep(after)
			if got := c1.digQuery(t, name); got != want {
				t.Errorf("%s: %q, want %q", name, got, want)
			}
		}
		want(5*time.Second, "q.query.consul", "NOERROR 10.9.0.1")
		order := catalog.DrainOrder{WholeDatacenter: true, For: time.Minute}
		if _, err := rpc.Call(t.Context(), c1.d.Caller(), rpc.DrainStart, &rpc.DrainRequest{Order: order}); err != nil {
			t.Fatal(err)
		}
		want(200*time.Millisecond, "q.query.consul", "NOERROR 10.9.0.2")
		want(0, "q.query.dc1.consul", "NOERROR 10.9.0.1")
		if err := c.kill(s1); err != nil {
			t.Fatal(err)
		}
		want(50*time.Second, "q.query.consul", "NOERROR stale 10.9.0.2")
		want(11*time.Second, "q.query.consul", "NOERROR stale 10.9.0.1")
	})
}
