package acl_test

import (
	"context"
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

// launchWithFile starts an agent with a configuration file. The returned function rewrites the file and reloads the agent.
func launchWithFile(t *testing.T, config string, args ...string) (*lab.Real, func(string)) {
	t.Helper()
	file := lab.NewConfigFile(t, config)
	n := lab.Launch(t, harness.Loopback(t), lab.RootToken, append(args, file.Flag())...)
	harness.Eventually(t, "the first token", func(context.Context) error {
		_, _, err := n.Client.ACL().TokenReadSelf(nil)
		return err
	})
	return n, func(config string) { n.Reconfigure(t, file, config) }
}

// logged follows the agent's log, and returns a function that waits for a line with all parts.
func logged(t *testing.T, n *lab.Real) func(parts ...string) {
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
// It runs in real time, because the watch dials its handler through the kernel.
func TestACLDefaultPolicyByReload(t *testing.T) {
	calls := make(chan int, 100)
	handler := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var instances []any
		_ = json.NewDecoder(r.Body).Decode(&instances) // an error counts as no instances
		calls <- len(instances)
	}))
	defer handler.Close()
	watch := fmt.Sprintf(`watches = [{ type = "service", service = "web", handler_type = "http", http_handler_config { path = %q } }]`, handler.URL)
	server, reloadServer := launchWithFile(t, withPolicy("allow"), "-dev", "-node=s")
	register := func(node string) {
		harness.Good(server.Client.Catalog().Register(&api.CatalogRegistration{
			Node: node, Address: "10.0.0.1", Service: &api.AgentService{Service: "web", Port: 80},
		}, nil))(t)
	}
	register("n1")
	client, reloadClient := launchWithFile(t, withPolicy("allow")+watch, "-node=c", "-data-dir="+t.TempDir(), "-retry-join="+server.Addr)
	serverLog, clientLog, anonymous := logged(t, server), logged(t, client), client.With(t, "")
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
			harness.Eventually(t, dns.RcodeToString[rcode], func(ctx context.Context) error {
				r, err := dns.ExchangeContext(ctx, new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA), n.Addr+":8600")
				harness.Must(t, err)
				return lab.Unless(r.Rcode == rcode, "got %v", r)
			})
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
	lab.Bubble(t, func(t *testing.T) {
		cluster, one := startDenying(t)
		launchSecondary(cluster, one)
		client := cluster.Launch("c", lab.RootToken, "-retry-join="+one.IP, "-hcl", lab.DenyAll)
		client.AwaitReady()
		token := func(local bool, datacenters ...string) *api.ACLToken {
			created, _, err := one.Client.ACL().TokenCreate(&api.ACLToken{Local: local,
				TemplatedPolicies: []*api.ACLTemplatedPolicy{{TemplateName: "builtin/dns", Datacenters: datacenters}}}, nil)
			return harness.Good(created, err)(t)
		}
		answers := client.HasRecords("two.node.dc2.consul.", dns.TypeA, 1)
		rejected := func(what string) {
			t.Helper()
			cluster.Eventually(lab.Freshness, "a refusal of "+what, func() error {
				r := client.Dig("two.node.dc2.consul.", dns.TypeA)
				return lab.Unless(r.Rcode == dns.RcodeServerFailure && strings.Contains(r.String(), "Prohibited"), "got %v", r)
			})
		}
		own := token(false)
		setDNSToken(t, client, own.SecretID)
		rejected("a server that may read nothing")
		setDNSToken(t, one, lab.RootToken)
		cluster.Eventually(lab.Freshness, "the name", answers)
		for what, secret := range map[string]string{
			"no token": "", "a local token": token(true).SecretID, "a token for dc1": token(false, "dc1").SecretID,
			"a token for some names": one.NewToken(t, "some", `node_prefix "" { policy = "read" }`).SecretID,
		} {
			setDNSToken(t, client, secret)
			rejected(what)
		}
		setDNSToken(t, client, own.SecretID)
		cluster.Eventually(lab.Freshness, "the name again", answers)
		harness.Good(one.Client.ACL().TokenDelete(own.AccessorID, nil))(t)
		rejected("a deleted token")
	})
}

// TestDNSTokenAppliesAtOnce checks that a server answers the next query with a new DNS token.
func TestDNSTokenAppliesAtOnce(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, n := startDenying(t)
		answers := func(token string) bool {
			harness.Good(n.Client.Agent().UpdateDNSToken(token, nil))(t)
			return len(n.Dig("node-a.node.consul.", dns.TypeA).Answer) > 0
		}
		cluster.Eventually(lab.Freshness, "its node", func() error {
			return lab.Unless(answers(lab.RootToken), "got no record")
		})
		if without, with := answers(""), answers(lab.RootToken); without || !with {
			t.Errorf("answered without the token: %v; with it: %v", without, with)
		}
	})
}
