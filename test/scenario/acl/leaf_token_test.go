package acl_test

import (
	"fmt"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl"
	"consul.internal/test/lab"
)

// TestLeafOfEachDefinition checks which tokens get a cached leaf, as a sidecar's and over HTTP.
func TestLeafOfEachDefinition(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, server := startDenying(t)
		token := func(name, service string) string {
			return server.NewToken(t, name, fmt.Sprintf(`service %q { policy = "write" }`, service)).SecretID
		}
		first, second, other := token("first", "web"), token("second", "web"), token("other", "db")
		gets := func(n *lab.Member, token string) bool {
			_, err := n.Leaves.Leaf(t.Context(), "web", token, 0)
			return err == nil
		}
		check := func(when string, n *lab.Member) {
			t.Helper()
			for _, stranger := range []string{other, acl.AnonymousSecret, "00000000-1111-2222-3333-444444444444"} {
				_, _, err := n.Client.Agent().ConnectCALeaf("web", &api.QueryOptions{Token: stranger})
				if sidecar := gets(n, stranger); sidecar || err == nil {
					t.Errorf("%s: token %q gets the leaf as a sidecar's: %t, over HTTP: %t", when, stranger, sidecar, err == nil)
				}
			}
			if a, b := gets(n, first), gets(n, second); !a || !b {
				t.Errorf("%s: the first token gets the leaf: %t, the second: %t", when, a, b)
			}
		}
		client := cluster.Launch("c", lab.RootToken, "-retry-join="+server.IP, "-hcl", lab.DenyAll,
			`-hcl=performance { rpc_hold_timeout = "300ms" }`)
		client.AwaitReady()
		cluster.Eventually(lab.Freshness, "a leaf", func() error {
			a, b := gets(client, first), gets(server, first)
			return lab.Unless(a && b, "the client gets it: %t, the server: %t", a, b)
		})
		check("at a client", client)
		check("at a server", server)
		client.Stop()
		server.Stop()
		for _, policy := range []string{"allow", "extend-cache", "deny"} {
			client.Start(fmt.Sprintf(`-hcl=acl { down_policy = %q }`, policy))
			if policy != "allow" {
				check("after a restart without servers, with down_policy "+policy, client)
			} else if !gets(client, other) { // which must not be saved
				t.Error("down_policy allow is not obeyed")
			}
			client.Stop()
		}
	})
}
