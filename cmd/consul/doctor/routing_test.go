package doctor

import (
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestWaitingEntries(t *testing.T) {
	commandtest.Answering(t, map[string]string{"/v1/internal/config/waiting/service-splitter": `[{"Kind":"service-splitter","Name":"web"}]`})
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	p := &checker{client: client, hasLeader: true}
	p.waitingEntries(t.Context())
	const command = "consul config read -kind=service-splitter -name=web | consul config write -"
	if len(p.found) != 1 || !strings.HasSuffix(findings(p.found)[0].Remedy, command) {
		t.Errorf("waitingEntries found %v, want one finding with the remedy %q", findings(p.found), command)
	}
}
