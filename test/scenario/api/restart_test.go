package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestRestartKeepsCatalog checks that a restarted server gives the same answers with no
// lower index, also for services that only the catalog API registered.
func TestRestartKeepsCatalog(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, n := lab.StartServer(t, "-bootstrap-expect=1", "-node-id=") // the agent chooses its ID
		_, err := n.Client.Catalog().Register(&api.CatalogRegistration{
			Node: "ext", Address: "10.0.0.7", NodeMeta: map[string]string{"os": "linux"},
			Service: &api.AgentService{Service: "db", Port: 5432, Tags: []string{"primary"}},
			Checks:  api.HealthChecks{{CheckID: "alive", Name: "alive", Status: api.HealthPassing, ServiceID: "db"}},
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{
			Name: "web", Port: 80, Check: &api.AgentServiceCheck{TTL: "1h", Status: api.HealthPassing},
		}); err != nil {
			t.Fatal(err)
		}
		cluster.Eventually(lab.Freshness, "web in DNS", n.HasRecords("web.service.consul.", dns.TypeSRV, 1))
		before, meta, err := n.Client.Health().Service("db", "", true, nil)
		if err != nil || len(before) != 1 {
			t.Fatalf("before: %v, %v", before, err)
		}
		id := n.Info().NodeID
		n.Stop()

		n.Start()
		n.AwaitReady()
		if n.Info().NodeID != id {
			t.Errorf("node ID was %s, is %s", id, n.Info().NodeID)
		}
		after, again, err := n.Client.Health().Service("db", "", true, nil)
		if err != nil || len(after) != 1 || again.LastIndex < meta.LastIndex {
			t.Fatalf("after: %v, index %d (was %d), %v", after, again.LastIndex, meta.LastIndex, err)
		}
		if a, b := after[0], before[0]; a.Service.Port != b.Service.Port || a.Service.ModifyIndex != b.Service.ModifyIndex ||
			a.Node.Meta["os"] != "linux" || a.Checks[0].ModifyIndex != b.Checks[0].ModifyIndex {
			t.Errorf("before %+v, after %+v", b.Service, a.Service)
		}
		r := n.Dig("primary.db.service.dc1.consul.", dns.TypeSRV)
		if len(r.Answer) != 1 || r.Answer[0].(*dns.SRV).Port != 5432 {
			t.Errorf("dig: %v", r)
		}
		if len(n.Dig("web.service.consul.", dns.TypeSRV).Answer) != 1 {
			t.Error("web is gone")
		}
	})
}

// TestReload checks that a reload applies changed files, and that a broken file changes
// nothing.
func TestReload(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		file := harness.Write(t, dir+"/web.hcl", `service { name = "web" port = 80 }`)
		_, n := lab.StartServer(t, "-dev", "-config-dir="+dir)
		port := func() int {
			services, err := n.Client.Agent().Services()
			if err != nil || services["web"] == nil {
				t.Fatalf("services: %v, %v", services, err)
			}
			return services["web"].Port
		}
		if port() != 80 {
			t.Fatalf("port %d", port())
		}
		harness.Write(t, file, `service { name = "web" port = 81 }`)
		if err := n.Client.Agent().Reload(); err != nil || port() != 81 {
			t.Fatalf("port %d, %v", port(), err)
		}
		harness.Write(t, file, fmt.Sprintf("service { name = %q prot = 82 }", "web"))
		err := n.Client.Agent().Reload()
		if err == nil || port() != 81 {
			t.Fatalf("port %d, %v", port(), err)
		}
		for _, want := range []string{file + ":1:", `"port"`} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("error %q does not name %s", err, want)
			}
		}
		harness.Write(t, file, `dns_config { node_ttl = "7s" }`)
		if err := n.Client.Agent().Reload(); err != nil {
			t.Fatal(err)
		}
		if r := n.Dig("node-a.node.consul.", dns.TypeA); len(r.Answer) != 1 || r.Answer[0].Header().Ttl != 7 {
			t.Errorf("after a reload of dns_config: %v", r)
		}
		if services, err := n.Client.Agent().Services(); err != nil || len(services) != 0 {
			t.Errorf("a service that was removed from the files is still registered: %v, %v", services, err)
		}
	})
}
