package acl_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/acl"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func withPolicy(policy string) string {
	return fmt.Sprintf("acl { enabled = true, default_policy = %q, token_ttl = \"1h\", tokens { initial_management = %q } }\n", policy, lab.RootToken)
}

// logged follows the agent's log, and returns a function that waits for a line with all parts.
func logged(n *lab.Real, t *testing.T) func(parts ...string) {
	t.Helper()
	lines, err := n.Client.Agent().Monitor("warn", t.Context().Done(), new(api.QueryOptions).WithContext(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	var seen []string
	return func(parts ...string) {
		t.Helper()
		harness.Await(t, fmt.Sprint("a log line with ", parts), func() bool {
			for len(lines) > 0 {
				seen = append(seen, <-lines)
			}
			return slices.ContainsFunc(seen, func(line string) bool {
				return !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(line, p) })
			})
		})
	}
}

// TestACLDefaultPolicyByReload goes from allow to deny and back, with a watch, a blocked query,
// cached rights and DNS at a server and a client.
func TestACLDefaultPolicyByReload(t *testing.T) {
	calls := make(chan int, 100)
	handler := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var instances []any
		_ = json.NewDecoder(r.Body).Decode(&instances) // an error counts as no instances
		calls <- len(instances)
	}))
	defer handler.Close()
	watch := fmt.Sprintf(`watches = [{ type = "service", service = "web", handler_type = "http", http_handler_config { path = %q } }]`, handler.URL)
	server, reloadServer := lab.LaunchWithFile(t, lab.RootToken, withPolicy("allow"), "-dev", "-node=s")
	register := func(node string) {
		harness.Good(server.Client.Catalog().Register(&api.CatalogRegistration{
			Node: node, Address: "10.0.0.1", Service: &api.AgentService{Service: "web", Port: 80},
		}, nil))(t)
	}
	register("n1")
	client, reloadClient := lab.LaunchWithFile(t, lab.RootToken, withPolicy("allow")+watch, "-node=c", "-data-dir="+t.TempDir(), "-retry-join="+server.Addr)
	serverLog, clientLog, anonymous := logged(server, t), logged(client, t), client.With(t, "")
	called := func(want int) {
		t.Helper()
		harness.Await(t, "the handler", func() bool { return len(calls) > 0 })
		if got := <-calls; got != want {
			t.Fatalf("the handler got %d instances, want %d", got, want)
		}
	}
	answers := func(rcode int) {
		t.Helper()
		for _, n := range []*lab.Real{server, client} {
			harness.Await(t, dns.RcodeToString[rcode], func() bool { return n.Dig(t, "web.service.consul.", dns.TypeA).Rcode == rcode })
		}
	}
	called(1)
	answers(dns.RcodeSuccess)
	harness.Good(anonymous.KV().Put(&api.KVPair{Key: "app/x"}, nil))(t)
	serverLog("deny would refuse", acl.AnonymousID, "key:write", "resource=app/x", "node=c", "address=127.", "PUT /v1/kv/app/x")
	harness.Good(anonymous.Agent().Self())(t)
	clientLog("deny would refuse", "agent:read", "GET /v1/agent/self")

	reloadServer(withPolicy("deny"))
	reloadClient(withPolicy("deny") + watch)
	answers(dns.RcodeNameError)
	_, err := anonymous.KV().Put(&api.KVPair{Key: "app/x"}, nil)
	lab.Refused(t, err, 403, "key:write")
	_, err = anonymous.Agent().Self()
	lab.Refused(t, err, 403, "agent:read")
	if _, meta, err := anonymous.Catalog().Nodes(nil); err != nil || meta.DefaultACLPolicy != "deny" {
		t.Errorf("the header of the default policy: %+v, %v", meta, err)
	}
	if got := harness.Good(server.Client.Agent().Self())(t)["DebugConfig"]["ACLDefaultPolicy"]; got != "deny" {
		t.Errorf("/v1/agent/self shows the default policy %v", got)
	}
	register("n2")
	clientLog("ACLs cut the answer", "service:read")
	harness.Good(client.Client.Agent().UpdateDefaultACLToken(lab.RootToken, nil))(t)
	called(2)
	harness.Good(client.Client.Agent().UpdateDefaultACLToken("", nil))(t)
	answers(dns.RcodeNameError)

	reloadServer("") // a lost file must not open the cluster
	_, err = anonymous.KV().Put(&api.KVPair{Key: "app/x"}, nil)
	lab.Refused(t, err, 403, "key:write")
	reloadServer(withPolicy("allow"))
	reloadClient(withPolicy("allow"))
	answers(dns.RcodeSuccess)
	harness.Good(anonymous.Agent().Self())(t)

	// Only a change of the policy can end this query.
	ended := make(chan error, 1)
	go func() {
		_, _, err := anonymous.Catalog().Nodes((&api.QueryOptions{WaitIndex: 1 << 40, WaitTime: time.Hour}).WithContext(t.Context()))
		ended <- err
	}()
	harness.Await(t, "the end of a blocked query", func() bool {
		reloadServer(withPolicy("deny"))
		reloadServer(withPolicy("allow"))
		return len(ended) > 0
	})
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// TestACLRemoteNamesWithOwnToken checks which DNS tokens other than its own a server relays the
// names of a remote datacenter to, and that it stops when such a token is deleted.
func TestACLRemoteNamesWithOwnToken(t *testing.T) {
	one := lab.LaunchWithACLs(t, harness.Loopback(t), "-datacenter=dc1", "-node=one")
	launchSecondary(t, one)
	client := lab.Launch(t, harness.Loopback(t), lab.RootToken, "-node=c", "-data-dir="+t.TempDir(), "-retry-join="+one.Addr, "-hcl", lab.DenyAll)
	token := func(local bool, datacenters ...string) *api.ACLToken {
		created, _, err := one.Client.ACL().TokenCreate(&api.ACLToken{Local: local,
			TemplatedPolicies: []*api.ACLTemplatedPolicy{{TemplateName: "builtin/dns", Datacenters: datacenters}}}, nil)
		return harness.Good(created, err)(t)
	}
	set := func(n *lab.Real, secret string) {
		harness.Await(t, "the servers", func() bool { _, err := n.Client.Agent().UpdateDNSToken(secret, nil); return err == nil })
	}
	answers := func(what, part string) {
		t.Helper()
		harness.Await(t, what, func() bool { return strings.Contains(client.Dig(t, "two.node.dc2.consul.", dns.TypeA).String(), part) })
	}
	rejected := func(what string) {
		t.Helper()
		harness.Await(t, "a refusal of "+what, func() bool {
			r, err := dns.Exchange(new(dns.Msg).SetQuestion("two.node.dc2.consul.", dns.TypeA).SetEdns0(1232, false), client.Addr+":8600")
			return err == nil && r.Rcode == dns.RcodeServerFailure && strings.Contains(r.String(), "Prohibited")
		})
	}
	own := token(false)
	set(client, own.SecretID)
	rejected("a server that may read nothing")
	set(one, lab.RootToken)
	answers("the name", "ANSWER: 1")
	for what, secret := range map[string]string{
		"no token": "", "a local token": token(true).SecretID, "a token for dc1": token(false, "dc1").SecretID,
		"a token for some names": one.NewToken(t, "some", `node_prefix "" { policy = "read" }`).SecretID,
	} {
		set(client, secret)
		rejected(what)
	}
	set(client, own.SecretID)
	answers("the name again", "ANSWER: 1")
	harness.Good(one.Client.ACL().TokenDelete(own.AccessorID, nil))(t)
	rejected("a deleted token")
}

// TestDNSTokenAppliesAtOnce checks that a server answers the next query with a new DNS token.
func TestDNSTokenAppliesAtOnce(t *testing.T) {
	n := lab.LaunchWithACLs(t, harness.Loopback(t), "-node=s")
	answers := func(token string) bool {
		harness.Good(n.Client.Agent().UpdateDNSToken(token, nil))(t)
		return len(n.Dig(t, "s.node.consul.", dns.TypeA).Answer) > 0
	}
	harness.Await(t, "its node", func() bool { return answers(lab.RootToken) })
	if without, with := answers(""), answers(lab.RootToken); without || !with {
		t.Errorf("answered without the token: %v; with it: %v", without, with)
	}
}
