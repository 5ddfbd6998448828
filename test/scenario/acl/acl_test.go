package acl_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// startDenying starts a server that denies by default. Its Client has all permissions.
func startDenying(t *testing.T, flags ...string) (*lab.Cluster, *lab.Member) {
	t.Helper()
	return lab.StartServer(t, append([]string{"-dev", "-hcl", lab.RootedIn}, flags...)...)
}

func setDNSToken(t *testing.T, n *lab.Member, secret string) {
	t.Helper()
	harness.Good(n.Client.Agent().UpdateDNSToken(secret, nil))(t)
}

// seesNode returns a Look that a token reads the only node of the agent's datacenter.
func seesNode(n *lab.Member, token string) lab.Look {
	return func() error {
		list, _, err := n.Client.Catalog().Nodes(&api.QueryOptions{Token: token})
		return lab.Unless(len(list) == 1, "got %d nodes, %v; want 1", len(list), err)
	}
}

// TestACLBootstrap checks that the first token can be created once, and again only
// after the reset index was written into the data directory.
func TestACLBootstrap(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster := lab.NewCluster(t)
		n := cluster.Launch("s", "", "-server", "-bootstrap", "-hcl", lab.DenyAll)
		cluster.Eventually(lab.Recovery, "the refusal before the bootstrap", func() error {
			_, _, err := n.With(t, "root").ACL().TokenList(nil)
			return lab.Unless(err != nil &&
				err.Error() == "Unexpected response code: 403 (ACL system must be bootstrapped before making any requests that "+
					"require authorization: ACL not found)",
				"got %v", err)
		})
		var first *api.ACLToken
		cluster.Eventually(lab.Freshness, "the bootstrap", func() (err error) {
			first, _, err = n.Client.ACL().Bootstrap()
			return err
		})
		if self, _, err := n.With(t, first.SecretID).ACL().TokenReadSelf(nil); err != nil || self.Policies[0].Name != "global-management" {
			t.Fatalf("the first token: %+v, %v", self, err)
		}
		_, _, err := n.With(t, "root").ACL().TokenList(nil)
		lab.Refused(t, err, 403, "(ACL not found)")
		_, _, err = n.Client.ACL().Bootstrap()
		lab.Refused(t, err, 403, "reset index: ")
		index := regexp.MustCompile(`reset index: (\d+)`).FindStringSubmatch(err.Error())
		if len(index) != 2 {
			t.Fatal("the error has no reset index")
		}
		reset := filepath.Join(n.Dir(), "acl-bootstrap-reset")
		harness.Write(t, reset, "1")
		_, _, err = n.Client.ACL().Bootstrap()
		lab.Refused(t, err, 403, "reset index: "+index[1])
		harness.Write(t, reset, index[1]+"\n")
		second, _, err := n.Client.ACL().Bootstrap()
		if err != nil || second.SecretID == first.SecretID {
			t.Fatalf("the bootstrap after the reset: %+v, %v", second, err)
		}
		if _, err := os.Stat(reset); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the reset file was not deleted: %v", err)
		}
		_, _, err = n.Client.ACL().Bootstrap()
		lab.Refused(t, err, 403, "reset index: ")
	})
}

// TestACLOfficialClient calls the official client's methods for tokens, policies and
// roles.
func TestACLOfficialClient(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		_, n := startDenying(t)
		c := n.Client.ACL()
		policy, _, err := c.PolicyCreate(&api.ACLPolicy{Name: "p", Rules: `key_prefix "" { policy = "read" }`}, nil)
		if err != nil {
			t.Fatal(err)
		}
		policy.Description = "d"
		if policy, _, err = c.PolicyUpdate(policy, nil); err != nil || policy.Description != "d" {
			t.Fatalf("PolicyUpdate = %+v, %v; want description d", policy, err)
		}
		if p, _, err := c.PolicyReadByName("p", nil); err != nil || p.ID != policy.ID {
			t.Errorf("PolicyReadByName = %+v, %v; want ID %s", p, err, policy.ID)
		}
		if all := lab.Good2(c.PolicyList(nil))(t); len(all) != 3 {
			t.Errorf("%d policies", len(all))
		}
		role, _, err := c.RoleCreate(&api.ACLRole{Name: "r", Policies: []*api.ACLLink{{Name: "p"}}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if r, _, err := c.RoleReadByName("r", nil); err != nil || r.ID != role.ID || r.Policies[0].ID != policy.ID {
			t.Errorf("RoleReadByName = %+v, %v; want ID %s with policy %s", r, err, role.ID, policy.ID)
		}
		token, _, err := c.TokenCreate(&api.ACLToken{
			Roles: []*api.ACLLink{{ID: role.ID}}, ServiceIdentities: []*api.ACLServiceIdentity{{ServiceName: "web"}},
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if x, _, err := c.TokenReadExpanded(token.AccessorID, nil); err != nil ||
			len(x.ExpandedRoles) != 1 || len(x.ExpandedPolicies) != 2 || x.AgentACLDefaultPolicy != "deny" {
			t.Errorf("TokenReadExpanded = %+v, %v; want 1 role, 2 policies and the default policy deny", x, err)
		}
		other, _, err := c.TokenClone(token.AccessorID, "another", nil)
		if err != nil || other.SecretID == token.SecretID || other.Roles[0].ID != role.ID {
			t.Errorf("TokenClone = %+v, %v; want a new secret and the same role", other, err)
		}
		if _, err := c.TokenDelete(other.AccessorID, nil); err != nil {
			t.Error(err)
		}
		_, _, err = n.With(t, other.SecretID).ACL().TokenReadSelf(nil)
		lab.Refused(t, err, 403, "ACL not found")
		if all := lab.Good2(c.TokenListFiltered(api.ACLTokenFilterOptions{Role: role.ID}, nil))(t); len(all) != 1 {
			t.Errorf("%d tokens", len(all))
		}
		if r, _, err := c.Replication(nil); err != nil || r.Enabled {
			t.Errorf("Replication = %+v, %v; want it disabled", r, err)
		}
		if _, err := c.RoleDelete(role.ID, nil); err != nil {
			t.Error(err)
		}
		if _, err := c.PolicyDelete(policy.ID, nil); err != nil {
			t.Error(err)
		}
	})
}

// TestACLAgent calls the agent's own endpoints on a server and on a client agent. Each
// call must succeed with the token for its permission, and fail with the other tokens,
// with an unknown one and without one.
func TestACLAgent(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, server := startDenying(t)
		client := cluster.Launch("c", lab.RootToken, "-retry-join="+server.IP, "-hcl", lab.DenyAll)
		client.AwaitReady()
		reads := server.NewToken(t, "reads", `agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`).SecretID
		writes := server.NewToken(t, "writes", `agent_prefix "" { policy = "write" }`).SecretID
		web := server.NewToken(t, "web", `service "web" { policy = "write" }`).SecretID
		nodes := server.NewToken(t, "nodes", `node_prefix "" { policy = "write" }`).SecretID
		operator := server.NewToken(t, "operator", `operator = "read"`).SecretID
		for _, n := range []*lab.Member{server, client} {
			name := n.Key
			type call struct {
				what string
				ok   string // token that has the permission
				do   func(a *api.Client) error
			}
			raw := func(method, path string) func(*api.Client) error {
				return func(a *api.Client) error {
					if method == "GET" {
						_, err := a.Raw().Query(path, new(any), nil)
						return err
					}
					_, err := a.Raw().Write(path, nil, nil, nil)
					return err
				}
			}
			for _, one := range []call{
				{"self", reads, raw("GET", "/v1/agent/self")},
				{"metrics", reads, raw("GET", "/v1/agent/metrics")},
				{"host", operator, raw("GET", "/v1/agent/host")},
				{"reload", writes, func(a *api.Client) error { return a.Agent().Reload() }},
				{"token", writes, func(a *api.Client) error { _, err := a.Agent().UpdateReplicationACLToken("x", nil); return err }},
				{"service", web, func(a *api.Client) error {
					return a.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web", Check: &api.AgentServiceCheck{TTL: "1h"}})
				}},
				{"heartbeat", web, func(a *api.Client) error { return a.Agent().PassTTL("service:web", "") }},
				{"read service", web, raw("GET", "/v1/agent/service/web")},
				{"health", web, raw("GET", "/v1/agent/health/service/name/web")},
				{"service maintenance", web, func(a *api.Client) error { return a.Agent().DisableServiceMaintenance("web") }},
				{"deregister service", web, func(a *api.Client) error { return a.Agent().ServiceDeregister("web") }},
				{"check", nodes, func(a *api.Client) error {
					return a.Agent().CheckRegister(&api.AgentCheckRegistration{
						Name: "ttl", AgentServiceCheck: api.AgentServiceCheck{TTL: "1h"},
					})
				}},
				{"deregister check", nodes, func(a *api.Client) error { return a.Agent().CheckDeregister("ttl") }},
				{"maintenance", nodes, func(a *api.Client) error { return a.Agent().DisableNodeMaintenance() }},
			} {
				for _, token := range []string{"", lab.NobodysToken, reads, writes, web, nodes, operator} {
					if token == one.ok || (token == writes && one.ok == reads) { // write permission includes read
						continue
					}
					text := "Permission denied"
					if token == lab.NobodysToken {
						text = "ACL not found"
					}
					if err := one.do(n.With(t, token)); err == nil || !errors.As(err, new(api.StatusError)) {
						t.Errorf("%s: %s with the wrong token: %v", name, one.what, err)
					} else {
						lab.Refused(t, err, 403, text)
					}
				}
				if err := one.do(n.With(t, one.ok)); err != nil {
					t.Errorf("%s: %s with its token: %v", name, one.what, err)
				}
			}
			if seen, err := n.With(t, "").Agent().Members(false); err != nil || len(seen) != 0 {
				t.Errorf("%s: members without a token: %v, %v", name, seen, err)
			}
			if seen, err := n.With(t, reads).Agent().Members(false); err != nil || len(seen) != 2 {
				t.Errorf("%s: members %v, %v", name, seen, err)
			}
		}
	})
}

// TestACLOffByReload checks that a reload does not switch ACLs off: acl.enabled takes
// effect only at a restart.
func TestACLOffByReload(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		tokens := `tokens { initial_management = "` + lab.RootToken + `", default = "` + lab.RootToken + `" } }`
		file := lab.NewConfigFile(t, `acl { enabled = true, default_policy = "deny", `+tokens)
		_, n := lab.StartServer(t, "-dev", file.Flag())
		own := func() string { // returns the secret ID of the agent's default token
			token, _, err := n.With(t, "").ACL().TokenReadSelf(nil)
			if err != nil {
				return err.Error()
			}
			return token.SecretID
		}
		if got := own(); got != lab.RootToken {
			t.Fatalf("before the reload: %s", got)
		}
		n.Reconfigure(t, file, `acl { enabled = false, default_policy = "deny", `+tokens)
		if got := own(); got != lab.RootToken {
			t.Errorf("after a reload that disables ACLs: %s", got)
		}
	})
}

// TestACLTokensOfTheAgent checks that an agent registers its node and the services of
// its configuration files with its own tokens. The servers refuse a registration
// without a token; it succeeds as soon as the token is set.
func TestACLTokensOfTheAgent(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, server := startDenying(t)
		files := server.NewToken(t, "files", `service "filed" { policy = "write" }`).SecretID
		agent, _, err := server.Client.ACL().TokenCreate(&api.ACLToken{
			NodeIdentities: []*api.ACLNodeIdentity{{NodeName: "c", Datacenter: "dc1"}},
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		client := cluster.Launch("c", lab.RootToken, "-retry-join="+server.IP, "-hcl", `service { name = "filed" }
		acl { enabled = true, default_policy = "deny", enable_token_persistence = true
		tokens { agent_recovery = "`+lab.RecoveryToken+`", config_file_service_registration = "`+files+`" } }`)
		client.AwaitReady()
		described := func() error {
			c, _, err := server.Client.Catalog().Node("c", nil)
			if c == nil {
				return fmt.Errorf("got no node, %v", err)
			}
			return lab.Unless(c.Node.TaggedAddresses["lan"] == client.IP && c.Services["filed"] != nil,
				"got %+v with %v, want the tagged address %s and the service filed", c.Node, c.Services, client.IP)
		}
		cluster.Eventually(lab.Freshness, "the service from the configuration file, which has a token", server.HasInstances("filed", 1))
		if described() == nil {
			t.Error("the node registered itself without a token")
		}
		if _, err := client.Client.Agent().UpdateAgentACLToken(agent.SecretID, nil); err != nil {
			t.Fatal(err)
		}
		cluster.Eventually(lab.Freshness, "the node, with its new token", described)
		_, err = client.Client.Agent().UpdateDefaultACLToken(lab.RootToken, nil)
		if err != nil {
			t.Fatal(err)
		}
		if list, _, err := client.With(t, "").Catalog().Nodes(nil); err != nil || len(list) != 2 {
			t.Errorf("with the default token: %v, %v", list, err)
		}
		client.Stop()
		cluster.Move(client.Node, "")
		client.Start() // it loads the tokens that were set over HTTP
		cluster.Eventually(lab.Recovery, "the node at its new address", described)
		if list, _, err := client.With(t, "").Catalog().Nodes(nil); err != nil || len(list) != 2 {
			t.Errorf("with the default token after a restart: %v, %v", list, err)
		}

		// Without servers the recovery token can still read the agent and its members.
		server.Stop()
		recovery := client.With(t, lab.RecoveryToken)
		if self, err := recovery.Agent().Self(); err != nil || self["Config"]["NodeName"] != "c" {
			t.Errorf("recovery: %v, %v", self["Config"], err)
		}
		if members, err := recovery.Agent().Members(false); err != nil ||
			!slices.ContainsFunc(members, func(m *api.AgentMember) bool { return m.Name == "c" }) {
			t.Errorf("recovery: %v, %v", members, err)
		}
		lab.Refused(t, recovery.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "x"}), 403, "Permission denied")
	})
}

// TestACLNamesOfAClient checks that a client agent answers DNS queries only with what
// its DNS token may read, and ?cached requests only with what the request's token may
// read, whatever it has in memory.
func TestACLNamesOfAClient(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, server := startDenying(t)
		web := server.NewToken(t, "web", `service "web" { policy = "read" } node_prefix "" { policy = "read" }`).SecretID
		if err := server.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web", Port: 80}); err != nil {
			t.Fatal(err)
		}
		client := cluster.Launch("c", lab.RootToken, "-retry-join="+server.IP, "-hcl", lab.DenyAll)
		cached := func(token string) int {
			list, _, err := client.With(t, token).Health().Service("web", "", false, &api.QueryOptions{UseCache: true})
			if err != nil {
				t.Fatal(err)
			}
			return len(list)
		}
		cluster.Eventually(lab.Freshness, "the service", client.HasInstances("web", 1))
		cluster.Eventually(lab.Freshness, "a refusal of the name", client.HasRcode("web.service.consul.", dns.TypeSRV, dns.RcodeNameError))
		explained := func() string {
			t.Helper()
			var e struct {
				Instances []struct {
					Given  bool
					Reason string
				}
			}
			if _, err := client.Client.Raw().Query("/v1/internal/dns/explain/web.service.consul/SRV", &e, nil); err != nil {
				t.Fatal(err)
			}
			return fmt.Sprint(e.Instances)
		}
		if e := explained(); !strings.Contains(e, "{false ") || !strings.Contains(e, "acl.tokens.dns") {
			t.Errorf("explained: %s", e)
		}
		setDNSToken(t, client, web)
		cluster.Eventually(lab.Freshness, "the name with its token", client.HasRecords("web.service.consul.", dns.TypeSRV, 1))
		if e := explained(); !strings.Contains(e, "{true ") || strings.Contains(e, "acl.tokens.dns") {
			t.Errorf("explained: %s", e)
		}
		for range 2 {
			if a, b, c := cached(""), cached(web), cached(lab.RootToken); a != 0 || b != 1 || c != 1 {
				t.Errorf("cached instances: %d without a token, %d with the DNS token, %d with the management token", a, b, c)
			}
		}
		setDNSToken(t, client, "")
		cluster.Eventually(lab.Freshness, "no answer after the token was removed", client.HasRecords("web.service.consul.", dns.TypeSRV, 0))
	})
}

// TestACLNamesKept checks that a client agent that restarts without servers answers DNS
// from its saved view with the same DNS token, and gives no answer without that token.
func TestACLNamesKept(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, server := startDenying(t)
		web := server.NewToken(t, "web", `service "web" { policy = "read" } node_prefix "" { policy = "read" }`).SecretID
		if err := server.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web", Port: 80}); err != nil {
			t.Fatal(err)
		}
		client := cluster.Launch("c", lab.RootToken, "-retry-join="+server.IP, "-hcl",
			`acl { enabled = true, default_policy = "deny", enable_token_persistence = true }`)
		client.AwaitReady()
		setDNSToken(t, client, web)
		cluster.Eventually(lab.Freshness, "the name", client.HasRecords("web.service.consul.", dns.TypeSRV, 1))
		client.Stop()
		server.Stop()
		cluster.Move(client.Node, "")
		client.Start()
		cluster.Now("without servers, with the token that was set", client.HasRecords("web.service.consul.", dns.TypeSRV, 1))
		client.Stop()
		if err := os.Remove(filepath.Join(client.Dir(), "acl-tokens.json")); err != nil {
			t.Fatal(err)
		}
		cluster.Move(client.Node, "")
		client.Start()
		cluster.Now("without its token", client.HasRecords("web.service.consul.", dns.TypeSRV, 0))
	})
}

// TestACLReplication checks that the primary's policies, roles and global tokens work
// in a secondary datacenter, also while the primary is down. A token that is deleted in
// the primary stops working there.
func TestACLReplication(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, one := startDenying(t)
		two := cluster.Launch("two", lab.RootToken, "-dev", "-datacenter=dc2", "-retry-join-wan="+one.IP, "-hcl",
			`primary_datacenter = "dc1"
		acl { enabled = true, default_policy = "deny", enable_token_replication = true, tokens { replication = "`+lab.RootToken+`" } }`)
		cluster.Eventually(lab.Recovery, "the tokens of the primary", func() error {
			r, _, err := two.Client.ACL().Replication(nil)
			return lab.Unless(err == nil && r.Enabled && r.Running && r.SourceDatacenter == "dc1" &&
				r.ReplicationType == "tokens" && r.ReplicatedTokenIndex > 0,
				"got %+v, %v; want tokens from dc1", r, err)
		})
		keep, drop := one.NewToken(t, "keep", `node_prefix "" { policy = "read" }`),
			one.NewToken(t, "drop", `node_prefix "" { policy = "read" }`)
		dropped := func() error {
			status, body := two.Send(drop.SecretID, "GET /v1/catalog/nodes")
			if status != http.StatusOK && status != http.StatusForbidden {
				t.Fatalf("got %d %s, want 200 or 403", status, body)
			}
			return lab.Unless(status == http.StatusForbidden || body == "[]", "the deleted token gets %d %s, want no node", status, body)
		}
		cluster.Eventually(lab.Freshness, "the new tokens", seesNode(two, keep.SecretID), seesNode(two, drop.SecretID))
		cluster.Eventually(lab.Freshness, "the policy", func() error {
			p, _, err := two.Client.ACL().PolicyReadByName("keep", &api.QueryOptions{Datacenter: "dc2"})
			return lab.Unless(err == nil && p != nil, "got %v, %v", p, err)
		})
		local, _, err := two.Client.ACL().TokenCreate(&api.ACLToken{Local: true, Policies: []*api.ACLLink{{Name: "keep"}}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := one.Client.ACL().TokenDelete(drop.AccessorID, nil); err != nil {
			t.Fatal(err)
		}
		cluster.Eventually(lab.Freshness, "the token to be gone", dropped)
		_, _, err = one.With(t, local.SecretID).Catalog().Nodes(nil)
		lab.Refused(t, err, 403, "ACL not found")
		one.Stop()
		cluster.Now("without the primary", seesNode(two, keep.SecretID), seesNode(two, local.SecretID), dropped)
	})
}

// TestACLWithoutTokenReplication checks that a secondary datacenter without token
// replication resolves tokens at the primary, and uses the last known result while the
// primary is down.
func TestACLWithoutTokenReplication(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, one := startDenying(t)
		reads := one.NewToken(t, "reads", `node_prefix "" { policy = "read" }`)
		local, _, err := one.Client.ACL().TokenCreate(&api.ACLToken{Local: true, Policies: []*api.ACLLink{{Name: "reads"}}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		two := cluster.Launch("two", lab.RootToken, "-dev", "-datacenter=dc2", "-retry-join-wan="+one.IP, "-hcl",
			`primary_datacenter = "dc1"
		acl { enabled = true, default_policy = "deny", token_ttl = "10ms" }`)
		cluster.Eventually(lab.Recovery, "a token of the primary", seesNode(two, reads.SecretID))
		_, _, err = two.With(t, local.SecretID).Catalog().Nodes(nil)
		lab.Refused(t, err, 403, "ACL not found")
		one.Stop()
		time.Sleep(20 * time.Millisecond) // beyond token_ttl
		cluster.Now("without the primary", seesNode(two, reads.SecretID))
	})
}
