package doctor

import (
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestDrains(t *testing.T) {
	commandtest.Answering(t, map[string]string{"/v1/drains": `[{"ID":"ab","Zone":"b","Until":"2001-01-01T00:00:00Z"}]`})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, hasLeader: true}
	p.components(t.Context())
	if len(p.found) != 1 || !strings.Contains(findings(p.found)[0].Text, "zone b out of the answers until 2001") ||
		!strings.HasSuffix(findings(p.found)[0].Remedy, "consul drain cancel ab") {
		t.Errorf("components found %v, want one finding on the drain of zone b with the command that cancels it", findings(p.found))
	}
}
