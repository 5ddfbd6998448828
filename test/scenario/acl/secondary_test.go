package acl_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/test/lab"
)

// launchSecondary starts a server in datacenter dc2 that denies by default and
// replicates its ACL tokens from primary. It waits for the first replication.
func launchSecondary(cluster *lab.Cluster, primary *lab.Member, args ...string) *lab.Member {
	cluster.T.Helper()
	n := cluster.Launch("two", lab.RootToken, append([]string{"-dev", "-datacenter=dc2", "-retry-join-wan=" + primary.IP, "-hcl",
		`primary_datacenter = "dc1"
		acl { enabled = true, default_policy = "deny", enable_token_replication = true, tokens { replication = "` + lab.RootToken + `" } }`}, args...)...)
	cluster.Eventually(lab.Recovery, "the tokens of the primary", func() error {
		r, _, err := n.Client.ACL().Replication(nil)
		return lab.Unless(err == nil && r.Running && r.ReplicatedTokenIndex > 0 && r.ReplicatedRoleIndex > 0,
			"got %+v, %v; want replicated tokens and roles", r, err)
	})
	n.AwaitReady()
	return n
}

// TestACLLoginInSecondary checks that a secondary datacenter has its own auth methods. A
// login there returns a local token with policies of the primary, even while the
// primary is down.
func TestACLLoginInSecondary(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, one := startDenying(t)
		one.NewToken(t, "nodes", `node_prefix "" { policy = "read" }`)
		if _, _, err := one.Client.ACL().RoleCreate(&api.ACLRole{Name: "looks", Policies: []*api.ACLLink{{Name: "nodes"}}}, nil); err != nil {
			t.Fatal(err)
		}
		two := launchSecondary(cluster, one)
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		public, err := x509.MarshalPKIXPublicKey(key.Public())
		if err != nil {
			t.Fatal(err)
		}
		method := &api.ACLAuthMethod{Name: "ci", Type: "jwt", Config: map[string]any{
			"JWTValidationPubKeys": []string{string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))},
			"JWTSupportedAlgs":     []string{"ES256"}, "BoundIssuer": "ci", "ClaimMappings": map[string]string{"job": "job"},
		}}
		global := *method
		global.TokenLocality = "global"
		_, _, err = two.Client.ACL().AuthMethodCreate(&global, nil)
		lab.Refused(t, err, 500, "TokenLocality 'global' can only be used in the primary datacenter")
		if _, _, err := two.Client.ACL().AuthMethodCreate(method, nil); err != nil {
			t.Fatal(err)
		}
		rule := &api.ACLBindingRule{
			AuthMethod: "ci", BindType: api.BindingRuleBindTypeRole, BindName: "looks", Selector: "value.job == deploy",
		}
		if _, _, err := two.Client.ACL().BindingRuleCreate(rule, nil); err != nil {
			t.Fatal(err)
		}
		if m, _, err := one.Client.ACL().AuthMethodRead("ci", nil); err != nil || m != nil {
			t.Errorf("the primary has the auth method of dc2: %+v, %v", m, err)
		}
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
		if err != nil {
			t.Fatal(err)
		}
		bearer := func(job string) string {
			t.Helper()
			now := time.Now()
			text, err := jwt.Signed(signer).Claims(jwt.Claims{
				Issuer: "ci", IssuedAt: jwt.NewNumericDate(now), Expiry: jwt.NewNumericDate(now.Add(time.Hour)),
			}).
				Claims(map[string]any{"job": job}).Serialize()
			if err != nil {
				t.Fatal(err)
			}
			return text
		}
		anybody := two.With(t, "")
		_, _, err = anybody.ACL().Login(&api.ACLLoginParams{AuthMethod: "ci", BearerToken: bearer("build")}, nil)
		lab.Refused(t, err, 403, "Permission denied")
		login := func() *api.ACLToken {
			t.Helper()
			token, _, err := anybody.ACL().Login(&api.ACLLoginParams{
				AuthMethod: "ci", BearerToken: bearer("deploy"), Meta: map[string]string{"run": "7"},
			}, nil)
			if err != nil {
				t.Fatal(err)
			}
			if !token.Local || token.AuthMethod != "ci" || len(token.Roles) != 1 || token.Roles[0].Name != "looks" {
				t.Errorf("the token of a login: %+v", token)
			}
			if list, _, err := two.With(t, token.SecretID).Catalog().Nodes(nil); err != nil || len(list) != 1 {
				t.Errorf("nodes that the login token can read: %v, %v", list, err)
			}
			return token
		}
		first := login()
		_, _, err = one.With(t, first.SecretID).Catalog().Nodes(nil)
		lab.Refused(t, err, 403, "ACL not found")
		if tokens, _, err := one.Client.ACL().TokenList(nil); err != nil ||
			slices.ContainsFunc(tokens, func(e *api.ACLTokenListEntry) bool { return e.AccessorID == first.AccessorID }) {
			t.Errorf("the primary has the token of a login in dc2: %v", err)
		}

		one.Stop()
		second := login()
		for _, token := range []*api.ACLToken{first, second} {
			if _, err := two.With(t, token.SecretID).ACL().Logout(nil); err != nil {
				t.Errorf("logout without the primary: %v", err)
			}
		}
		if tokens, _, err := two.Client.ACL().TokenList(nil); err != nil ||
			slices.ContainsFunc(tokens, func(e *api.ACLTokenListEntry) bool { return e.AuthMethod != "" }) {
			t.Errorf("tokens are left after logouts: %v, %v", tokens, err)
		}
	})
}

// TestACLTransfer checks that a zone transfer contains only the records that the
// agent's DNS token may read, and is refused after that token is deleted.
func TestACLTransfer(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, n := startDenying(t, "-hcl", `dns_config { transfer { allow = ["127.0.0.0/8"] } }`)
		for _, name := range []string{"web", "pay"} {
			if err := n.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: name, Port: 80}); err != nil {
				t.Fatal(err)
			}
		}
		cluster.Eventually(lab.Freshness, "the services", func() error {
			all, _, err := n.Client.Catalog().Services(nil)
			return lab.Unless(err == nil && len(all) == 3, "got %v, %v; want 3", all, err)
		})
		zone := func() string {
			const addr = "127.0.0.1:8600"
			transfer := dns.Transfer{Conn: &dns.Conn{Conn: n.Dial(addr)}}
			in, err := transfer.In(new(dns.Msg).SetAxfr("consul."), addr)
			if err != nil {
				return err.Error()
			}
			var text []string
			for e := range in {
				if e.Error != nil {
					return e.Error.Error()
				}
				for _, rr := range e.RR {
					text = append(text, rr.String())
				}
			}
			return strings.Join(text, "\n")
		}
		holds := func(what string, has, lacks []string) {
			t.Helper()
			cluster.Eventually(lab.Freshness, "the zone: "+what, func() error {
				all := zone()
				return lab.Unless(strings.Contains(all, "SOA") &&
					!slices.ContainsFunc(has, func(h string) bool { return !strings.Contains(all, h) }) &&
					!slices.ContainsFunc(lacks, func(l string) bool { return strings.Contains(all, l) }),
					"want %q and not %q, got\n%s", has, lacks, all)
			})
		}
		holds("of the anonymous token", nil, []string{"web", "pay", "node-a"})
		web := n.NewToken(t, "web", `service "web" { policy = "read" } service "consul" { policy = "read" } node_prefix "" { policy = "read" }`)
		setDNSToken(t, n, web.SecretID)
		holds("of a token for one service", []string{"web.service.consul.", "node-a.node.consul.", "ns.consul."}, []string{"pay"})
		setDNSToken(t, n, lab.RootToken)
		holds("of a token for all", []string{"web.service.consul.", "pay.service.consul."}, nil)
		setDNSToken(t, n, web.SecretID)
		holds("of the token for one service again", []string{"web.service.consul."}, []string{"pay"})
		if _, err := n.Client.ACL().TokenDelete(web.AccessorID, nil); err != nil {
			t.Fatal(err)
		}
		cluster.Eventually(lab.Freshness, "a refusal after the token was deleted", func() error {
			all := zone()
			return lab.Unless(!strings.Contains(all, "consul.\t"), "got\n%s", all)
		})
	})
}
