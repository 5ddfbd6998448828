package zones_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestAgentsThatIgnoreAZone gives a DNS token without dns_zone to some servers and client agents of three datacenters.
func TestAgentsThatIgnoreAZone(t *testing.T) {
	const narrow, reader = "d0000000-0000-0000-0000-000000000001", "d0000000-0000-0000-0000-000000000002"
	hcl := func(key string) string {
		token := lab.RootToken
		if strings.Contains("1s2 1s3 1c1 2c1", key) {
			token = narrow
		}
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", enable_token_replication = true
			tokens { initial_management = %[1]q, agent = %[1]q, replication = %[1]q, dns = %q } }`, lab.RootToken, token)
	}
	lab.WithSites(t, "1s1 1s2 1s3 1c1 1c2 2s1 2c1 3s1", hcl, func(e *lab.Sites) {
		root := rpc.Target{Token: lab.RootToken}
		for secret, rules := range map[string]string{
			narrow: `service "web" { policy = "read" } node_prefix "" { policy = "read" }`,
			reader: `dns_zone "corp.example" { policy = "read" } agent_prefix "" { policy = "read" }`,
		} {
			write := rpc.ACLWrite{Target: root}
			policy := lab.Insist(e, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: write, Set: acl.Policy{Name: secret, Rules: rules}})
			token := acl.Token{SecretID: secret, Policies: []acl.Link{{ID: policy.Policy.ID}}}
			lab.Insist(e, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: write, Set: token})
		}
		e.AwaitReplication()
		e.Eventually(time.Minute, "the narrow token works", e.Answers("1s2 1s3 1c1 2c1", "web.service", "NXDOMAIN"))
		time.Sleep(5 * time.Second) // the client agents retry their subscription to the zones, by which the servers know their tokens
		e.Settle()
		e.Down("3s1")
		synctest.Wait()
		name := func(key string) string { return e.Nodes[key].Pools.LAN().Local().Name }
		inDC1, inDC2 := fmt.Sprintf("agents of dc1 (%s, %s, %s)", name("1c1"), name("1s2"), name("1s3")), "agents of dc2 ("+name("2c1")+")"
		wants := func(what, got string, parts ...string) {
			t.Helper()
			for _, part := range parts {
				if !strings.Contains(got, part) {
					t.Errorf("%s lacks %q: %s", what, part, got)
				}
			}
		}
		create := func(zone string, servers ...string) string {
			settings := &dnszone.Settings{Forward: dnszone.Forward{Servers: servers}}
			in := &rpc.ZoneApplyRequest{Target: root, Zone: zone, Create: true, Settings: settings}
			return fmt.Sprint(lab.Insist(e, "2c1", rpc.ZoneApply, in).Warnings)
		}
		wants("the write", create("corp.example."), inDC1, inDC2, "lacks dns_zone:read", "datacenter dc3")
		wants("the write", create("ad.example.", "resolver.service.consul"), inDC1, inDC2, "lacks service:read for resolver")
		if got := create("web.example.", "web.service.consul"); strings.Contains(got, "agents of") {
			t.Errorf("a forwarded zone needs no dns_zone: %s", got)
		}
		e.Settle()
		get := func(key, token, path string) string {
			code, body := e.Nodes[key].Send(token, "GET /v1/internal/dns/"+path)
			if code != http.StatusOK {
				t.Errorf("%s at %s: %d %s", path, key, code, body)
			}
			return body
		}
		const explain, without = "explain?name=db.corp.example", "this agent has answered without that zone"
		wants("explain", get("1c1", lab.RootToken, explain), without, inDC1, inDC2, "datacenter dc3")
		if got := get("1c2", reader, explain); strings.Contains(got, without) || !strings.Contains(got, "dc1 (3 that the token may not read)") {
			t.Errorf("an agent with the right, and a token without node:read: %s", got)
		}
		wants("the list", get("2c1", lab.RootToken, "unanswered"), "corp.example", "ad.example", name("1s3"), "datacenter dc3")
		if got := get("2c1", narrow, "unanswered"); strings.Contains(got, "example") {
			t.Errorf("a token without dns_zone sees zones: %s", got)
		}
	})
}
