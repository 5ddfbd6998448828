package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestUnansweredZones(t *testing.T) {
	const zone = `{"Zone": "corp.example", "Lacks": "dns_zone:read", "Datacenter": "dc2", "Agents": 3, "Nodes": ["a", "b"]}`
	const hidden = `{"Zone": "ad.example", "Lacks": "token", "Datacenter": "dc1", "Agents": 1}`
	for _, tt := range []struct {
		reply    string
		findings int
		want     []string
	}{
		{`{}`, 0, nil},
		{`{"Zones": [` + zone + `]}`, 1, []string{"dc2 (a, b and 1 more) ignore DNS zone corp.example", `add dns_zone "corp.example"`}},
		{`{"Zones": [` + hidden + `]}`, 1, []string{"(1 that the token may not read)", "set acl.tokens.dns"}},
		{`{"Zones": [` + strings.Repeat(zone+",", 11) + zone + `]}`, 11, []string{"2 more such findings"}},
		{`{"NotAsked": ["datacenter dc3 is lost"]}`, 1, []string{"datacenter dc3 is lost"}},
	} {
		commandtest.Answering(t, map[string]string{"/v1/internal/dns/unanswered": tt.reply})
		client, err := api.NewClient(api.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		p := &checker{client: client, hasLeader: true}
		p.unansweredZones(t.Context())
		if len(p.found) != tt.findings {
			t.Errorf("got %v, want %d findings", findings(p.found), tt.findings)
		}
		for _, want := range tt.want {
			if !strings.Contains(fmt.Sprint(findings(p.found)), want) {
				t.Errorf("got %v, want %q", findings(p.found), want)
			}
		}
	}
}
