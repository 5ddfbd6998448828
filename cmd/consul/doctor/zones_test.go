package doctor

import (
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestZones(t *testing.T) {
	commandtest.Answering(t, map[string]string{
		"/v1/dns/zones": `[{"Name":"z"}]`,
		"/v1/dns/zones/z/records": `{"Records":[{"Name":"a.z","Type":"A","Data":["10.0.0.1"]},
			{"Name":"h.z","Type":"SSHFP","Data":["4 2 0011"]}]}`,
	})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, hasLeader: true}
	if p.zones(t.Context()); len(p.found) != 1 || !strings.Contains(p.found[0].Text, "h.z SSHFP: a fingerprint of type 2 needs 64") {
		t.Errorf("%v", p.found)
	}
}
