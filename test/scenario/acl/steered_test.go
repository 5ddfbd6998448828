package acl_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/dnsserver"
	"consul.internal/test/lab"
)

// TestSteeredRights checks ?steered and explanations with real tokens, for a split over two datacenters.
func TestSteeredRights(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		const rules = `agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" } service "web" { policy = "read" }`
		dnsToken := []string{"-hcl", `acl { tokens { dns = "` + lab.RootToken + `" } }`}
		cluster, one := startDenying(t, dnsToken...)
		global, operator := one.NewToken(t, "reader", rules), one.NewToken(t, "operator", `agent_prefix "" { policy = "read" }`)
		local, _, err := one.Client.ACL().TokenCreate(&api.ACLToken{Local: true, Policies: global.Policies}, nil)
		if err != nil {
			t.Fatal(err)
		}
		two := launchSecondary(cluster, one, dnsToken...)
		one.External(t, "n1", "web", api.HealthPassing)
		cluster.Eventually(lab.Freshness, "the policy", func() error {
			_, err := one.Client.Raw().Write("/v1/config", json.RawMessage(
				`{"Kind": "traffic-policy", "Name": "web", "Split": [{"Weight": 90}, {"Weight": 10, "Datacenter": "dc2"}]}`), nil, nil)
			return err
		})
		steered := func(token, index string) (text, next string) {
			began := time.Now()
			resp := one.Do("GET /v1/health/service/web?steered&token="+token+"&index="+index, nil)
			if took := time.Since(began); took > lab.Freshness {
				t.Fatalf("the query blocked for %v after a change", took)
			}
			var entries []api.ServiceEntry
			if err := json.Unmarshal([]byte(resp.Body), &entries); err != nil {
				return strconv.Itoa(resp.Status), ""
			}
			for _, e := range entries {
				text += fmt.Sprintf("%s/%s %d ", e.Node.Datacenter, e.Node.Node, e.Service.Weights.Passing)
			}
			return text, resp.Header.Get("X-Consul-Index")
		}
		const near, both = "dc1/n1 65535 ", "dc1/n1 65535 dc2/n2 7282 "
		var text, index string
		cluster.Eventually(lab.Freshness, "the local instance", func() error {
			text, index = steered(global.SecretID, "")
			return lab.Unless(text == near, "got %q, want %q", text, near)
		})
		two.External(t, "n2", "web", api.HealthPassing)
		cluster.Eventually(lab.Freshness, "the remote instance", func() error {
			text, index = steered(global.SecretID, index)
			return lab.Unless(text == both, "got %q, want %q", text, both)
		})
		for _, tt := range []struct {
			token, want string
			rows        int
		}{{global.SecretID, both, 2}, {local.SecretID, near, 1}, {operator.SecretID, "", 0}} {
			if got, _ := steered(tt.token, ""); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
			var e dnsserver.Explanation
			if _, err := one.With(t, tt.token).Raw().Query("/v1/internal/dns/explain/web.service.consul", &e, nil); err != nil {
				t.Fatal(err)
			}
			if all := tt.want == both; len(e.Instances) != tt.rows || (e.Steering != nil) != all ||
				strings.Contains(e.Note, "service:read") == all {
				t.Errorf("with %q the explanation is %+v", tt.want, e)
			}
		}
		if got, _ := steered("unknown", ""); got != "403" {
			t.Errorf("an unknown token gets %q", got)
		}
	})
}
