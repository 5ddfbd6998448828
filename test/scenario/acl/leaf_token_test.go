package acl_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestLeafOfEachDefinition checks which tokens get a cached leaf, as a sidecar's and over HTTP.
func TestLeafOfEachDefinition(t *testing.T) {
	server := lab.LaunchWithACLs(t, harness.Loopback(t), "-node=s")
	token := func(name, service string) string {
		return server.NewToken(t, name, fmt.Sprintf(`service %q { policy = "write" }`, service)).SecretID
	}
	first, second, other := token("first", "web"), token("second", "web"), token("other", "db")
	args := []string{"-node=c", "-data-dir=" + t.TempDir(), `-hcl=acl { enabled = true default_policy = "deny" } performance { rpc_hold_timeout = "300ms" }`}
	gets := func(n *lab.Real, token string) bool {
		_, err := n.Leaves.Leaf(t.Context(), "web", token, 0)
		return err == nil
	}
	check := func(when string, n *lab.Real) {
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
	client := lab.Launch(t, harness.Loopback(t), "", append(args, "-retry-join="+server.Addr)...)
	harness.Await(t, "a leaf", func() bool { return gets(client, first) && gets(server, first) })
	check("at a client", client)
	check("at a server", server)
	if err := errors.Join(client.Close(), server.Close()); err != nil {
		t.Fatal(err)
	}
	for _, policy := range []string{"allow", "extend-cache", "deny"} {
		n := lab.Launch(t, harness.Loopback(t), "", append(args, fmt.Sprintf(`-hcl=acl { down_policy = %q }`, policy))...)
		if policy != "allow" {
			check("after a restart without servers, with down_policy "+policy, n)
		} else if !gets(n, other) { // which must not be saved
			t.Error("down_policy allow is not obeyed")
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
