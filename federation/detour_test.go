package federation

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
)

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
