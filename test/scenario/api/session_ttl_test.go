package api_test

import (
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestSessionTTLMin checks that session_ttl_min of the servers applies to all requests,
// and that a client agent's own setting is ignored. A higher minimum does not end
// existing sessions, because every server must replay the log with the same result.
func TestSessionTTLMin(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, server := lab.StartServer(t, "-bootstrap", `-hcl=session_ttl_min = "3s"`)
		client := cluster.Launch("client", "", "-retry-join="+server.IP, `-hcl=session_ttl_min = "1h"`)
		create := func(n *lab.Member, ttl string) (string, error) {
			id, _, err := n.Client.Session().CreateNoChecks(&api.SessionEntry{Node: "node-a", TTL: ttl}, nil)
			return id, err
		}
		refused := func(n *lab.Member, ttl, least string) {
			t.Helper()
			if _, err := create(n, ttl); err == nil || !strings.Contains(err.Error(), "must be between ["+least+"=24h0m0s]") {
				t.Errorf("a TTL of %s with the minimum %s: %v", ttl, least, err)
			}
		}
		client.AwaitReady()
		harness.Good(create(client, "3s"))(t)
		refused(client, "2999ms", "3s")
		refused(server, "1s", "3s")
		id, err := create(client, "30s")
		if err != nil {
			t.Fatal(err)
		}
		server.Stop()

		server.Start(`-hcl=session_ttl_min = "1m"`)
		server.AwaitReady()
		if s, _, err := server.Client.Session().Renew(id, nil); err != nil || s == nil || s.TTL != "30s" {
			t.Errorf("the session from before the restart: %+v, %v", s, err)
		}
		refused(server, "30s", "1m0s")
		if _, err := create(server, "1m"); err != nil {
			t.Error(err)
		}
	})
}
