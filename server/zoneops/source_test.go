package zoneops_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/test/memnet"
	"consul.internal/test/servertest"
	"consul.internal/test/zones"
)

// TestDelegationToOwnPrimaryIsNoted copies a zone in the shape of Active Directory.
func TestDelegationToOwnPrimaryIsNoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const apex, at = "ad.example.", "192.0.2.5"
		network := memnet.New(1)
		defer network.Close()
		l, err := network.Host(at).Listen(t.Context(), at+":53")
		if err != nil {
			t.Fatal(err)
		}
		zones.NewPrimary(t, apex, nil, 1, "dc1 A "+at, "_msdcs NS dc1", "lab NS ns", "far NS ns.far", "ns.far A 192.0.2.9").Serve(l)
		s := servertest.OpenWith(t, func(d *server.Deps) {
			d.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				return network.Host("192.0.2.1").DialContext(ctx, "tcp", addr)
			}
		})
		servertest.Background(t, s.Zones.CopySecondaries)
		synctest.Wait()
		create := func(zone string, settings dnszone.Settings) dnszone.Info {
			return servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: zone, Create: true, Settings: &settings}).Zone
		}
		want := func(what string, z dnszone.Info, names ...string) {
			t.Helper()
			remarks, conditions := fmt.Sprint(z.Description().Remarks()), fmt.Sprint(z.Description().Conditions(time.Now()))
			remedy := "-primary=192.0.2.5:53 " + names[0]
			if !slices.Equal(z.Uncopied, names) || !strings.Contains(remarks, remedy) || !strings.Contains(conditions, remedy) {
				t.Errorf("%s: got %q, %s and %s, want %q", what, z.Uncopied, remarks, conditions, names)
			}
		}
		want("the write", create(apex, dnszone.Settings{Source: dnszone.Source{Primaries: []string{at}}}), "_msdcs.ad.example", "lab.ad.example")
		create("lab."+apex, dnszone.Settings{})
		want("the zone", servertest.Do(t, s, rpc.ZoneRecords, &rpc.ZoneRecordsRequest{Zone: apex, KnowsTypes: true}).Zone, "_msdcs.ad.example")
		want("the list", servertest.Do(t, s, rpc.ZoneList, &rpc.ZoneListRequest{KnowsTypes: true}).Zones[0], "_msdcs.ad.example")
	})
}
