//go:build interop

package records

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// awaitDig waits until dig prints an address, with or without the mark of a stale answer.
func awaitDig(t *testing.T, a *harness.Agent, name, address string, stale bool) {
	t.Helper()
	harness.Eventually(t, name+" at "+a.Addr, func(ctx context.Context) error {
		out, err := lab.Program{Path: "dig"}.Try(ctx, "@"+a.Addr, "-p", "8600", "+time=1", "+tries=1", name)
		if err == nil && (!strings.Contains(out, "\tA\t"+address+"\n") || strings.Contains(out, "EDE: 3") != stale) {
			err = fmt.Errorf("want %s, stale=%t:\n%s", address, stale, out)
		}
		return err
	})
}

// TestAliasOutlivesServers follows a service to another datacenter, and then restarts a client agent without any server.
func TestAliasOutlivesServers(t *testing.T) {
	harness.Need(t, "dig")
	var servers, clients [2]harness.Agent
	var flags [2][]string
	put := func(a *harness.Agent, path, body string) {
		harness.Eventually(t, path, func(ctx context.Context) error {
			_, err := a.Call(ctx, http.MethodPut, path, body)
			return err
		})
	}
	for i := range 2 {
		common := []string{fmt.Sprint("-datacenter=dc", i+1), "-data-dir=data", `-hcl=primary_datacenter = "dc1"`}
		servers[i].Addr = harness.Loopback(t)
		servers[i].Start(t, append(common, "-server", "-bootstrap", "-node=server", "-retry-join-wan="+servers[0].Addr)...)
		servers[i].AwaitLeader(t)
		flags[i] = append(common, "-node=client", "-retry-join="+servers[i].Addr)
		clients[i].Start(t, flags[i]...)
		clients[i].AwaitLeader(t)
		put(&clients[i], "/v1/agent/service/register", fmt.Sprintf(`{"Name": "postgres", "Tags": ["primary"], "Address": "10.%d.0.1",
			"Port": 5432, "Check": {"CheckID": "up", "TTL": "1h", "Status": "passing"}}`, i+1))
	}
	put(&servers[0], "/v1/config", `{"Kind": "service-resolver", "Name": "postgres", "Failover": {"*": {"Datacenters": ["dc2"]}}}`)
	lab.Consul(t, &clients[1], "dns", "zone", "create", "corp.example")
	lab.Consul(t, &clients[1], "dns", "record", "set", "db.corp.example", "ALIAS", "primary.postgres.service.consul")
	lab.Consul(t, &clients[0], "dns", "record", "set", "printer.corp.example", "A", "10.0.0.40")
	awaitDig(t, &clients[0], "db.corp.example", "10.1.0.1", false)
	awaitDig(t, &clients[1], "db.corp.example", "10.2.0.1", false)
	awaitDig(t, &clients[1], "printer.corp.example", "10.0.0.40", false) // dc2 has its copy

	put(&clients[0], "/v1/agent/check/fail/up", "")
	awaitDig(t, &clients[0], "db.corp.example", "10.2.0.1", false)

	for i := range 2 {
		servers[i].Kill(t)
	}
	for i := range 2 {
		awaitDig(t, &clients[i], "db.corp.example", "10.2.0.1", true) // this takes longer than saving does
		clients[i].Kill(t)
		clients[i].Start(t, flags[i]...)
		awaitDig(t, &clients[i], "db.corp.example", "10.2.0.1", true)
		awaitDig(t, &clients[i], "printer.corp.example", "10.0.0.40", true)
	}
}
