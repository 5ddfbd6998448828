package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestDisconnectedAgent closes the server port for one of several client agents. None has a valid token, and that is no cause for
// an alarm.
func TestDisconnectedAgent(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		k := &sessionCluster{Cluster: lab.NewCluster(t)}
		servers := []string{"s1", "s2", "s3"}
		for _, key := range servers {
			k.Must(k.Start(k.Add(lab.Spec{Key: key, Server: true, Expect: 3, Join: servers, Flags: []string{"-hcl", lab.RootedIn}})))
		}
		for i, token := range []string{"", "", "unknown", "unknown"} {
			k.at = k.Add(lab.Spec{Key: fmt.Sprint("c", i), Join: servers, Flags: []string{
				"-hcl", lab.DenyAll, "-hcl", fmt.Sprintf("acl { tokens { default = %q } }", token),
			}})
			k.Must(k.Start(k.at))
		}
		named := func(token string) (nodes []string) {
			succeed(k.Cluster, "the list of agents", func() error {
				out, err := rpc.Call(t.Context(), k.at.Caller, rpc.OperatorDisconnected,
					&rpc.DisconnectedRequest{Target: rpc.Target{Token: token}})
				if err == nil {
					for _, a := range out.Agents {
						nodes = append(nodes, a.Node)
					}
				}
				return err
			})
			return nodes
		}
		reports := func(want ...string) lab.Look {
			return func() error {
				if got := named(lab.RootToken); !slices.Equal(got, want) {
					return fmt.Errorf("the leader names %q, want %q", got, want)
				}
				return nil
			}
		}
		k.Consistently(time.Minute, "no false alarm", reports())

		cut := k.Nodes["c0"]
		for _, key := range servers {
			k.Net.Reset(cut.IP, k.Nodes[key].IP) // this network has no limit on unacknowledged data
			k.Net.CutPort(cut.IP, k.Nodes[key].IP, 8300)
		}
		k.Eventually(30*time.Second, "behind a firewall", reports("c0"))
		for _, line := range []string{
			`consul_agents_disconnected{datacenter="dc1"} 1`, `consul_agents_disconnected_node{datacenter="dc1",node="c0"} 1`,
		} {
			if !strings.Contains(string(k.elected().Metrics.PrometheusText()), line) {
				t.Errorf("the leader's metrics lack %s", line)
			}
		}
		if got := named(k.operatorToken()); len(got) > 0 {
			t.Errorf("a token without node:read sees %q", got)
		}

		k.Must(k.Kill(k.elected()))
		k.elected()
		k.Eventually(30*time.Second, "after an election", reports())
		k.Eventually(15*time.Second, "the pool loses the former leader", seesAlive(k.elected(), len(k.Running(false))))
		k.Eventually(30*time.Second, "at the next leader", reports("c0"))
		for _, key := range servers {
			k.Net.HealPort(cut.IP, k.Nodes[key].IP, 8300)
		}
		k.Eventually(30*time.Second, "with an open port", reports())
	})
}

// operatorToken returns a new token that has only operator:read.
func (k *sessionCluster) operatorToken() string {
	root := rpc.ACLWrite{Target: rpc.Target{Token: lab.RootToken}}
	policy, err := rpc.Call(k.T.Context(), k.at.Caller, rpc.ACLPolicySet,
		&rpc.ACLPolicySetRequest{ACLWrite: root, Set: acl.Policy{Name: "operator", Rules: `operator = "read"`}})
	k.Must(err)
	token, err := rpc.Call(k.T.Context(), k.at.Caller, rpc.ACLTokenSet,
		&rpc.ACLTokenSetRequest{ACLWrite: root, Set: acl.Token{Policies: []acl.Link{{ID: policy.Policy.ID}}}})
	k.Must(err)
	return token.Token.SecretID
}
