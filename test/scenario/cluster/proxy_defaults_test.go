package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/agent"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/definition"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestProxyFollowsDefaults checks what the agent and the catalog show of a proxy while its defaults
// change. Until the restart, only the proxy's own token may read them.
func TestProxyFollowsDefaults(t *testing.T) {
	t.Parallel()
	const secret, acls = "aaaaaaaa-0000-0000-0000-00000000000a", `-hcl=acl { enabled = true default_policy = "deny" }`
	lab.Bubble(t, func(t *testing.T) {
		c, root := lab.NewCluster(t), rpc.Target{Token: secret}
		s1 := c.Add(lab.Spec{Key: "s1", Server: true, Expect: 1, Flags: []string{
			acls, fmt.Sprintf(`-hcl=acl { tokens { initial_management = %q } }`, secret),
		}})
		c1 := c.Add(lab.Spec{Key: "c1", Join: []string{"s1"}, Flags: []string{acls}})
		c.Must(c.Start(s1), c.Start(c1))
		write := func(text string) {
			e, err := configentry.DecodeJSON([]byte(text))
			c.Must(err)
			succeed(c, text, func() error {
				_, err := rpc.Call(t.Context(), s1.Caller, rpc.ConfigApply, &rpc.ConfigApplyRequest{Target: root, Put: e})
				return err
			})
		}
		register := func(upstream string) {
			def, err := definition.DecodeService(strings.NewReader(fmt.Sprintf(`{"Kind":"connect-proxy","Name":"p","Port":1,"Token":%q,
				"Proxy":{"DestinationServiceName":"web","Config":{"a":"own"},"Upstreams":[{"DestinationName":%q,"LocalBindPort":2}]}}`, secret, upstream)))
			c.Must(err)
			c.Must(c1.Local.RegisterService(t.Context(), def, agent.RegisterOptions{}))
		}
		var hash string // of the last look
		var index uint64
		shows := func(want string) lab.Look {
			return func() error {
				info, errAgent := c1.Local.Service("p")
				node, errCatalog := rpc.Call(t.Context(), s1.Caller, rpc.CatalogNode,
					&rpc.NodeRequest{Node: c1.Local.Node().Name, ReadOptions: rpc.ReadOptions{Target: root}})
				c.Must(errAgent, errCatalog)
				for where, p := range map[string]catalog.Proxy{"agent": catalog.Proxy(*info.Proxy), "catalog": node.Services[0].Proxy} {
					if got := fmt.Sprint(p.Config, catalog.Objects(p.Upstreams)[0].Child("Config")); got != want {
						return fmt.Errorf("the %s has %s, want %s", where, got, want)
					}
				}
				hash, index = info.ContentHash, node.Services[0].ModifyIndex
				return nil
			}
		}
		write(`{"Kind":"proxy-defaults","Name":"global","Config":{"a":"all","b":1}}`)
		write(`{"Kind":"service-defaults","Name":"db.1","Protocol":"grpc"}`)
		c.Eventually(time.Minute, "c1 joins", storesNodes(s1, "c1"))
		register("DB.1")
		c.Now("after the registration", shows("map[a:own b:1] map[protocol:grpc]"))
		first := hash
		register(`a"b`)
		c.Now("with another upstream", shows("map[a:own b:1] map[]"))
		register("DB.1")

		const merged = "map[a:own b:1 max_inbound_connections:7] map[protocol:grpc]"
		write(`{"Kind":"service-defaults","Name":"web","MaxInboundConnections":7}`)
		c.Eventually(5*time.Second, "with defaults for web", shows(merged))
		written := index
		if hash == first {
			t.Error("the content hash has not changed")
		}
		register("DB.1")
		c1.Args = append(c1.Args, fmt.Sprintf(`-hcl=acl { tokens { agent = %q } }`, secret)) // to compare with the catalog
		c.Must(c.Kill(c1), c.Start(c1))
		c.Consistently(3*time.Minute, "a repeated registration and a restart do not rewrite the proxy", func() error {
			_, _, services := s1.Store.State().NodeServices(nil, "c1")
			if len(services) != 1 || services[0].ModifyIndex != written {
				return fmt.Errorf("the catalog no longer has the proxy of index %d", written)
			}
			return nil
		})
		c.Now("after the restart", shows(merged))
		write(`{"Kind":"service-defaults","Name":"web"}`)
		write(`{"Kind":"proxy-defaults","Name":"global"}`)
		c.Eventually(5*time.Second, "with empty defaults", shows("map[a:own] map[protocol:grpc]"))
	})
}
