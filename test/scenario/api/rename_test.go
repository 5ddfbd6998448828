package api_test

import (
	"context"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/configs"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestReloadKeepsIdentity checks that a reload does not apply a changed node_name, and
// that a rejected configuration changes nothing.
func TestReloadKeepsIdentity(t *testing.T) {
	n := lab.StartReal(t, harness.Loopback(t), "-dev")
	reload := func(text string) error {
		t.Helper()
		args := append([]string{"-dev", "-hcl=" + text}, n.Args...)
		for i, a := range args {
			if a == "-node=node-a" {
				args[i] = "-node=other"
			}
		}
		next, _, err := configs.Load(args, configs.SystemHost())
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
	harness.Await(t, "web in the catalog", func() bool {
		s, _, err := n.Client.Catalog().Service("web", "", (&api.QueryOptions{}).WithContext(context.Background()))
		return err == nil && len(s) == 1 && s[0].Node == "node-a"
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
}
