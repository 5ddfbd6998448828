package zoneops_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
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

func TestRelease3GetsNoZoneThatLooksEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.OpenAs(t, true, time.Second, func(_ *backend.Config, d *server.Deps) {
			d.Dial = func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }
		})
		servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: servertest.CorpZone, Create: true})
		for zone, settings := range map[string]*dnszone.Settings{
			"ad.example.":  {Forward: dnszone.Forward{Servers: []string{"127.0.0.9"}}},
			"new.example.": {Source: dnszone.Source{Primaries: []string{"127.0.0.9"}}},
		} {
			servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: zone, Create: true, Settings: settings})
			for _, in := range []rpc.ZoneRecordsRequest{{Zone: zone}, {Name: "a." + zone}} {
				_, err := rpc.Call(t.Context(), s, rpc.ZoneRecords, &in)
				if !errors.Is(err, fault.Conflict) || !strings.Contains(fmt.Sprint(err), "upgrade") {
					t.Errorf("ZoneRecords(%+v) = %v, want a conflict with advice to upgrade", in, err)
				}
			}
			servertest.Do(t, s, rpc.ZoneRecords, &rpc.ZoneRecordsRequest{Zone: zone, KnowsTypes: true})
		}
		for _, c := range []struct {
			in    rpc.ZoneListRequest
			zones int
		}{{rpc.ZoneListRequest{}, 1}, {rpc.ZoneListRequest{KnowsTypes: true}, 3}, {rpc.ZoneListRequest{Complete: true}, 3}} {
			if out := servertest.Do(t, s, rpc.ZoneList, &c.in); len(out.Zones) != c.zones {
				t.Errorf("ZoneList(%+v) = %+v, want %d zones", c.in, out.Zones, c.zones)
			}
		}
	})
}
