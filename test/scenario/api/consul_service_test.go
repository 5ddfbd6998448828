package api_test

import (
	"fmt"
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
	lab.Bubble(t, func(t *testing.T) {
		file := lab.NewConfigFile(t, `service { name = "consul" tags = ["ui"] port = 8500 meta { own = "1" } }`)
		cluster, n := lab.StartServer(t, "-bootstrap", file.Flag())
		entry := func(port int, tags ...string) (s *api.AgentService) {
			t.Helper()
			cluster.Eventually(lab.Freshness, "the server's entry", func() error {
				all, _, err := n.Client.Health().Service("consul", "", true, nil)
				if err != nil || len(all) != 1 || len(all[0].Checks) == 0 {
					return fmt.Errorf("got %d instances, %v; want one with the leader's check", len(all), err)
				}
				s = all[0].Service
				return lab.Unless(s.Port == port && slices.Equal(s.Tags, tags), "got %+v, want port %d and the tags %q", s, port, tags)
			})
			return s
		}
		if m := entry(8500, "ui").Meta; m["own"] != "1" || m["raft_version"] != "3" || m["version"] != version.Version {
			t.Errorf("got the metadata %v, want that of the file and of the server", m)
		}
		n.Stop()
		harness.Write(t, string(file), "")
		n.Start()
		n.AwaitReady()
		entry(8300)
	})
}
