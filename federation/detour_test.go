package federation

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"consul.internal/model/capability"
)

func TestServersWithoutTheProtocolAreNoRelays(t *testing.T) {
	r, err := New(Config{Datacenter: "dc1"}, Deps{Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	const old, recent = capability.Mesh, capability.Continuity
	r.SetServers([]Server{
		{ID: "own", Datacenter: "dc1", Level: recent},
		{ID: "target", Datacenter: "dc2", Level: recent},
		{ID: "old1", Datacenter: "dc3", Level: old, RTT: 10 * time.Millisecond},
		{ID: "old2", Datacenter: "dc3", Level: old, RTT: 20 * time.Millisecond},
		{ID: "far", Datacenter: "dc3", Level: recent, RTT: time.Second},
	})
	r.relayHistory.markWorking("dc2", "old1")
	routes, _ := r.relayRoutes("dc2")
	var ids []string
	for _, w := range routes {
		ids = append(ids, w.server.ID)
	}
	if got := strings.Join(ids, " "); got != "far own" {
		t.Errorf("the relays are %s", got)
	}
}
