package zoneops_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
)

// silentServer answers no call.
type silentServer struct{}

func (silentServer) Call(context.Context, string, any, any) error { return fault.Unavailable }

func TestUnansweredWithSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.OpenAs(t, true, 20*time.Second, func(c *backend.Config, d *server.Deps) {
			c.ACL = backend.ACL{Enabled: true, DefaultAllow: true}
			d.Peers = func() []rpc.Caller { return []rpc.Caller{silentServer{}} }
		})
		forward := &dnszone.Settings{Forward: dnszone.Forward{Servers: []string{"127.0.0.1:5300"}}}
		for zone, settings := range map[string]*dnszone.Settings{"ad.example.": forward, servertest.CorpZone: nil} {
			if _, err := rpc.Call(t.Context(), s.TrustedCaller(), rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: zone, Create: true, Settings: settings}); err != nil {
				t.Fatal(err)
			}
		}
		out, err := rpc.Call(t.Context(), s.TrustedCaller(), rpc.ZoneUnanswered, new(rpc.UnansweredRequest))
		const want = "&{[] [a server of dc1 has not answered]}"
		if got := fmt.Sprint(out); err != nil || got != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	})
}
