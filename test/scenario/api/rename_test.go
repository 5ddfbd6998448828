package api_test

import (
	"slices"
	"testing"

	"consul.internal/test/lab"
)

// TestReloadKeepsIdentity checks that a reload does not apply a changed node_name, and
// that a rejected configuration changes nothing.
func TestReloadKeepsIdentity(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, n := lab.StartServer(t, "-dev")
		args := n.Args
		reload := func(text string) error {
			n.Args = slices.Concat(args, []string{"-node=other", "-hcl=" + text})
			next, err := n.Load()
			if err != nil {
				return err
			}
			return n.Reload(next)
		}
		if err := reload(`service { name = "web" port = 1 }`); err != nil {
			t.Fatal(err)
		}
		members, err := n.Client.Agent().Members(false)
		if err != nil || len(members) != 1 || members[0].Name != "node-a" {
			t.Errorf("members %v, %v", members, err)
		}
		if name, err := n.Client.Agent().NodeName(); err != nil || name != "node-a" {
			t.Errorf("the node is called %q, %v", name, err)
		}
		cluster.Eventually(lab.Freshness, "web in the catalog", func() error {
			s, _, err := n.Client.Catalog().Service("web", "", nil)
			return lab.Unless(err == nil && len(s) == 1 && s[0].Node == "node-a",
				"got %d instances, %v; want one on node-a", len(s), err)
		})
		for _, broken := range []string{
			`dns_config { service_ttl { "a*b" = "1s" } } service { name = "late" port = 2 }`,
			`service { name = "late" port = 2 check { ttl = "x" } }`,
		} {
			if err := reload(broken); err == nil {
				t.Errorf("%s was accepted", broken)
			}
			services, err := n.Client.Agent().Services()
			if err != nil || services["late"] != nil || services["web"] == nil {
				t.Errorf("after a refused reload: %v, %v", services, err)
			}
		}
	})
}
