package doctor

import (
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestDisconnectedAgents(t *testing.T) {
	const agent = `{"Node": "a", "Address": "10.0.0.1"}`
	for agents, want := range map[string]string{
		"":                                    "",
		agent:                                 ": a (10.0.0.1)",
		strings.Repeat(agent+",", 11) + agent: "a (10.0.0.1), 2 more",
	} {
		commandtest.Answering(t, map[string]string{"/v1/operator/disconnected-agents": `{"Agents": [` + agents + `]}`})
		client, err := api.NewClient(api.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		p := &checker{client: client, hasLeader: true}
		p.components(t.Context())
		if len(p.found) != min(len(want), 1) || (want != "" && (findings(p.found)[0].Level != Fault || !strings.HasSuffix(findings(p.found)[0].Text, want))) {
			t.Errorf("got %v, want %q", findings(p.found), want)
		}
	}
}
