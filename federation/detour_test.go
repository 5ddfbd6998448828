package federation

import (
	"context"
	"errors"
	"net"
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

// TestNewLinkPrecedesFurtherRelays makes a link to the target while the first relay is being tried.
func TestNewLinkPrecedesFurtherRelays(t *testing.T) {
	servers := func(linked bool) []Server {
		return []Server{
			{ID: "target", Datacenter: "dc2", Indirect: !linked},
			{ID: "near", Datacenter: "dc3", RTT: time.Millisecond},
			{ID: "far", Datacenter: "dc4", RTT: time.Second},
		}
	}
	var r *Router
	var dialed []string
	dial := func(_ context.Context, sv Server) (net.Conn, error) {
		dialed = append(dialed, sv.ID)
		r.SetServers(servers(true))
		return nil, errors.New("refused")
	}
	r, err := New(Config{Datacenter: "dc1"}, Deps{Local: struct{ Local }{}, DialNames: dial, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	r.SetServers(servers(false))
	routes, _ := r.routes("dc2", 0)
	_, err = r.sessionOver(t.Context(), "dc2", routes)
	if got := strings.Join(dialed, " "); got != "near target far" || err == nil {
		t.Errorf("the order is %q, with the error %v", got, err)
	}
}
