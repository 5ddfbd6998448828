package api_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/lab"
)

// TestCachedReads checks that a client agent answers ?cached health queries from
// memory, wakes blocking ones at a change, and still answers after the servers are
// gone, with the age of the answer.
func TestCachedReads(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, server := lab.StartServer(t, "-bootstrap")
		client := cluster.Launch("client", "", "-retry-join="+server.IP)
		client.AwaitReady()
		register := func(id string, port int, status string) {
			t.Helper()
			_, err := server.Client.Catalog().Register(&api.CatalogRegistration{
				Node: "ext", Address: "10.0.0.9", Service: &api.AgentService{ID: id, Service: "web", Port: port, Tags: []string{id}},
				Check: &api.AgentCheck{Node: "ext", CheckID: "c-" + id, ServiceID: id, Status: status},
			}, nil)
			if err != nil {
				t.Fatal(err)
			}
		}
		register("a", 1, "passing")
		cached := func(tag string, passing bool, index uint64) ([]*api.ServiceEntry, *api.QueryMeta, error) {
			return client.Client.Health().Service("web", tag, passing, &api.QueryOptions{
				UseCache: true, WaitIndex: index, WaitTime: 20 * time.Second,
			})
		}
		var meta *api.QueryMeta
		cluster.Eventually(lab.Freshness, "the service at the client", func() error {
			s, m, err := cached("", false, 0)
			meta = m
			return lab.Unless(err == nil && len(s) == 1 && s[0].Service.Port == 1 && m.CacheHit,
				"got %d instances, %+v, %v; want port 1 from the cache", len(s), m, err)
		})
		changed := make(chan []*api.ServiceEntry, 1)
		go func() {
			s, _, err := cached("", true, meta.LastIndex)
			if err != nil {
				t.Error(err)
			}
			changed <- s
		}()
		synctest.Wait()
		register("b", 2, "critical")
		if s := lab.Receive(t, changed); len(s) != 1 || s[0].Service.ID != "a" {
			t.Errorf("after the change: %d passing instances", len(s))
		}
		if s, _, err := cached("b", false, 0); err != nil || len(s) != 1 || s[0].Checks.AggregatedStatus() != "critical" {
			t.Errorf("by tag: %v, %v", s, err)
		}
		if _, _, err := client.Client.Health().Service("web", "", false, &api.QueryOptions{UseCache: true, Filter: "nonsense"}); err == nil {
			t.Error("an invalid filter was accepted")
		}
		server.Stop()
		cluster.Eventually(lab.Freshness+time.Second, "an answer with its age", func() error {
			s, m, err := cached("", false, 0)
			return lab.Unless(err == nil && len(s) == 2 && m.CacheAge >= 2*time.Second,
				"got %d instances, %+v, %v; want 2 that are 2s old", len(s), m, err)
		})
	})
}
