package api_test

import (
	"slices"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/version"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestConsulServiceInConfig checks that a service called consul in a server's
// configuration adds its tags, metadata and port to the server's own instance, and
// creates no second one.
func TestConsulServiceInConfig(t *testing.T) {
	dir, addr := t.TempDir(), harness.Loopback(t)
	entry := func(t *testing.T, n *lab.Real, is func(*api.ServiceEntry) bool) (last *api.ServiceEntry) {
		defer func() {
			if t.Failed() && last != nil {
				t.Logf("the last entry was %+v", last.Service)
			}
		}()
		harness.Await(t, "the server's entry", func() bool {
			all, _, err := n.Client.Health().Service("consul", "", true, nil)
			if err != nil || len(all) != 1 || len(all[0].Checks) == 0 { // the check is the leader's
				return false
			}
			last = all[0]
			return is(last)
		})
		return last
	}
	t.Run("defined", func(t *testing.T) {
		n := lab.Launch(t, addr, "", "-server", "-bootstrap", "-data-dir="+dir, "-hcl", `service { name = "consul" tags = ["ui"] port = 8500 meta { own = "1" } }`)
		first := entry(t, n, func(e *api.ServiceEntry) bool { return slices.Contains(e.Service.Tags, "ui") })
		if m := first.Service.Meta; first.Service.Port != 8500 || m["own"] != "1" || m["raft_version"] != "3" || m["version"] != version.Version {
			t.Errorf("it is %+v", first.Service)
		}
	})
	t.Run("no more", func(t *testing.T) {
		n := lab.Launch(t, addr, "", "-server", "-bootstrap", "-data-dir="+dir)
		entry(t, n, func(e *api.ServiceEntry) bool { return len(e.Service.Tags) == 0 && e.Service.Port == 8300 })
	})
}
