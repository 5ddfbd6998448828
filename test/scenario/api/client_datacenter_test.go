package api_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/lab"
)

// startDatacenters starts the servers of dc1 and dc2, and waits until they know each other.
func startDatacenters(t *testing.T) (cluster *lab.Cluster, one, two *lab.Member) {
	t.Helper()
	cluster, one = lab.StartServer(t, "-dev")
	two = cluster.Launch("two", "", "-dev", "-datacenter=dc2", "-retry-join-wan="+one.IP)
	cluster.Settle()
	return cluster, one, two
}

// TestClientDatacenter calls the official client's methods with Datacenter set, and
// checks that each reads or changes that datacenter and not the agent's own.
func TestClientDatacenter(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, one, two := startDatacenters(t)
		r, w := &api.QueryOptions{Datacenter: "dc2"}, &api.WriteOptions{Datacenter: "dc2"}

		catalog, health := one.Client.Catalog(), one.Client.Health()
		_, err := catalog.Register(&api.CatalogRegistration{
			Datacenter: "dc2", Node: "ext", Address: "10.0.0.9",
			Service: &api.AgentService{Service: "db", Port: 80, Tags: []string{"a"}},
			Check:   &api.AgentCheck{CheckID: "c", ServiceID: "db", Status: "warning"},
		}, w)
		if err != nil {
			t.Fatal(err)
		}
		if here, _, err := catalog.Service("db", "", nil); err != nil || len(here) != 0 {
			t.Errorf("dc1 has the service of dc2: %v, %v", here, err)
		}
		if there, _, err := two.Client.Catalog().Service("db", "", nil); err != nil || len(there) != 1 {
			t.Errorf("dc2 has %v, %v", there, err)
		}

		services := lab.Good2(catalog.Services(r))(t)
		if services["db"] == nil {
			t.Errorf("services: %v", services)
		}
		count := func(what string, n int, err error) {
			t.Helper()
			if err != nil || n == 0 {
				t.Errorf("%s: %d of them, %v", what, n, err)
			}
		}
		nodes, _, err := catalog.Nodes(r)
		count("nodes", len(nodes), err)
		instances, _, err := catalog.Service("db", "a", r)
		count("service", len(instances), err)
		instances, _, err = catalog.ServiceMultipleTags("db", []string{"a"}, r)
		count("service with tags", len(instances), err)
		node, _, err := catalog.Node("ext", r)
		if err != nil || node == nil || node.Node.Datacenter != "dc2" || node.Services["db"] == nil {
			t.Errorf("node: %+v, %v", node, err)
		}
		list, _, err := catalog.NodeServiceList("ext", r)
		if err != nil || len(list.Services) != 1 {
			t.Errorf("services of a node: %+v, %v", list, err)
		}
		checks, _, err := health.Node("ext", r)
		count("checks of a node", len(checks), err)
		checks, _, err = health.Checks("db", r)
		count("checks of a service", len(checks), err)
		checks, _, err = health.State("warning", r)
		count("checks in a state", len(checks), err)
		entries, _, err := health.Service("db", "", false, r)
		count("instances", len(entries), err)
		entries, _, err = health.ServiceMultipleTags("db", []string{"a"}, false, r)
		count("instances with tags", len(entries), err)

		walkQueries(t, one, two, r, w)
		walkOperator(t, cluster, one, two, r)
		walkConfig(t, one, two, r, w)

		if _, err := catalog.Deregister(&api.CatalogDeregistration{Datacenter: "dc2", Node: "ext"}, w); err != nil {
			t.Error(err)
		}
		if there, _, err := two.Client.Catalog().Node("ext", nil); err != nil || there != nil {
			t.Errorf("dc2 still has the deregistered node: %v, %v", there, err)
		}
		unknown := &api.QueryOptions{Datacenter: "dc9"}
		_, _, err = catalog.Nodes(unknown)
		lab.Refused(t, err, 500, "No path to datacenter")
		_, _, err = health.Service("db", "", false, unknown)
		lab.Refused(t, err, 500, "No path to datacenter")
		_, _, err = one.Client.ConfigEntries().List(api.ServiceDefaults, unknown)
		lab.Refused(t, err, 500, "No path to datacenter")
	})
}

func walkQueries(t *testing.T, one, two *lab.Member, r *api.QueryOptions, w *api.WriteOptions) {
	t.Helper()
	q := one.Client.PreparedQuery()
	id, _, err := q.Create(&api.PreparedQueryDefinition{Name: "q", Service: api.ServiceQuery{Service: "db"}}, w)
	if err != nil {
		t.Fatal(err)
	}
	if here, _, err := q.List(nil); err != nil || len(here) != 0 {
		t.Errorf("dc1 has the query of dc2: %v, %v", here, err)
	}
	if _, err := q.Update(&api.PreparedQueryDefinition{ID: id, Name: "q2", Service: api.ServiceQuery{Service: "db"}}, w); err != nil {
		t.Error(err)
	}
	if list, _, err := q.Get(id, r); err != nil || list[0].Name != "q2" {
		t.Errorf("query: %v, %v", list, err)
	}
	if list, _, err := q.List(r); err != nil || len(list) != 1 {
		t.Errorf("queries: %v, %v", list, err)
	}
	if out, _, err := q.Execute("q2", r); err != nil || out.Datacenter != "dc2" || len(out.Nodes) != 1 {
		t.Errorf("executed: %+v, %v", out, err)
	}
	if _, err := q.Delete(id, w); err != nil {
		t.Error(err)
	}
	if left, _, err := two.Client.PreparedQuery().List(nil); err != nil || len(left) != 0 {
		t.Errorf("queries left: %v, %v", left, err)
	}
}

func walkOperator(t *testing.T, cluster *lab.Cluster, one, two *lab.Member, r *api.QueryOptions) {
	t.Helper()
	leader, err := one.Client.Status().LeaderWithQueryOptions(r)
	if err != nil || !strings.HasPrefix(leader, two.IP) {
		t.Errorf("leader %q, %v", leader, err)
	}
	peers, err := one.Client.Status().PeersWithQueryOptions(r)
	if err != nil || len(peers) != 1 || !strings.HasPrefix(peers[0], two.IP) {
		t.Errorf("peers %v, %v", peers, err)
	}
	op := one.Client.Operator()
	raft, err := op.RaftGetConfiguration(r)
	if err != nil || len(raft.Servers) != 1 || raft.Servers[0].Node != "two" {
		t.Errorf("raft: %+v, %v", raft, err)
	}
	cfg, err := op.AutopilotGetConfiguration(r)
	if err != nil {
		t.Fatal(err)
	}
	cfg.MaxTrailingLogs = 321
	if err := op.AutopilotSetConfiguration(cfg, &api.WriteOptions{Datacenter: "dc2"}); err != nil {
		t.Error(err)
	}
	there, err := two.Client.Operator().AutopilotGetConfiguration(nil)
	here, errHere := one.Client.Operator().AutopilotGetConfiguration(nil)
	if err := errors.Join(err, errHere); err != nil || there.MaxTrailingLogs != 321 || here.MaxTrailingLogs == 321 {
		t.Errorf("autopilot: dc2 has %+v, dc1 has %+v, %v", there, here, err)
	}
	cluster.Eventually(lab.Freshness, "the health of the server in dc2", func() error {
		h, err := op.AutopilotServerHealth(r)
		return lab.Unless(err == nil && len(h.Servers) == 1 && h.Servers[0].Name == "two",
			"got %+v, %v; want the server two", h, err)
	})
	if s, err := op.AutopilotState(r); err != nil || len(s.Servers) != 1 {
		t.Errorf("state of servers: %+v, %v", s, err)
	}
	if u, _, err := op.Usage(r); err != nil || len(u.Usage) == 0 {
		t.Errorf("usage: %+v, %v", u, err)
	}
	if _, _, err := one.Client.Coordinate().Nodes(r); err != nil {
		t.Error(err)
	}
	if _, _, err := one.Client.Coordinate().Node("two", r); err != nil && !strings.Contains(err.Error(), "404") {
		t.Error(err)
	}
}

func walkConfig(t *testing.T, one, two *lab.Member, r *api.QueryOptions, w *api.WriteOptions) {
	t.Helper()
	c := one.Client.ConfigEntries()
	if done, _, err := c.Set(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "db", Protocol: "http"}, w); err != nil || !done {
		t.Fatal(done, err)
	}
	e, _, err := c.Get(api.ServiceDefaults, "db", r)
	if err != nil || e.(*api.ServiceConfigEntry).Protocol != "http" {
		t.Fatalf("Get of the service defaults = %+v, %v; want protocol http", e, err)
	}
	if list, _, err := c.List(api.ServiceDefaults, r); err != nil || len(list) != 1 {
		t.Errorf("List of the service defaults = %v, %v; want one entry", list, err)
	}
	if here, _, err := c.List(api.ServiceDefaults, nil); err != nil || len(here) != 0 {
		t.Errorf("dc1 has %v, %v", here, err)
	}
	if done, _, err := c.CAS(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "db", Protocol: "grpc"}, e.GetModifyIndex(), w); err != nil || !done {
		t.Error(done, err)
	}
	if done, _, err := c.DeleteCAS(api.ServiceDefaults, "db", e.GetModifyIndex(), w); err != nil || done {
		t.Errorf("deleted at an old index: %v, %v", done, err)
	}
	if _, err := c.Delete(api.ServiceDefaults, "db", w); err != nil {
		t.Error(err)
	}
	if left, _, err := two.Client.ConfigEntries().List(api.ServiceDefaults, nil); err != nil || len(left) != 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	dcs, err := one.Client.Catalog().Datacenters()
	if err != nil || !slices.Equal(dcs, []string{"dc1", "dc2"}) {
		t.Errorf("datacenters: %v, %v", dcs, err)
	}
}
