package drainops_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
	"consul.internal/view"
)

// remoteNames has a healthy instance of every service in dc2, and refuses dc3. Lookups in dc4 never end.
type remoteNames struct{ backend.Names }

func (remoteNames) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	switch dc {
	case "dc3":
		return nil, view.State{}, fault.Denied
	case "dc4":
		<-ctx.Done()
		return nil, view.State{}, fault.Unavailable
	}
	i := &catalog.Instance{Node: &catalog.Node{Name: "far"}, Service: &catalog.Service{Name: name}}
	return &view.Service{Name: name, Instances: []*catalog.Instance{i}}, view.State{}, nil
}

func TestDrainPreview(t *testing.T) {
	s := servertest.OpenWith(t, func(d *server.Deps) { d.Names = remoteNames{} })
	for service, zones := range map[string]string{
		"web": "a b c", "sick": "D b", "other": "a", "last": "b c", "standby": "b", "canary": "b", "hidden": "b", "pair": "b", "blue": "a b",
	} {
		servertest.PlaceInZones(t, s, service, strings.Fields(zones)...)
	}
	for _, text := range []string{
		`{"Kind":"traffic-policy","Name":"standby","Failover":["dc2"]}`,
		`{"Kind":"traffic-policy","Name":"hidden","Failover":["dc3"]}`,
		`{"Kind":"traffic-policy","Name":"canary","Split":[{"Weight":9},{"Weight":1,"Service":"web"}]}`,
		`{"Kind":"service-resolver","Name":"pair","Failover":{"*":{"Service":"last"}}}`,
		`{"Kind":"service-resolver","Name":"blue","DefaultSubset":"b","Subsets":{"b":{"Filter":"Node.Meta.rack == b"}}}`,
	} {
		servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, text)})
	}
	servertest.Do(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: catalog.DrainOrder{Zone: "c", For: time.Hour}})
	const want = "{dc1 8 4 1 [{last 0 1 nowhere []} {pair 0 1 nowhere []} {sick 0 1 nowhere []} {blue 1 1 nowhere []} " +
		"{hidden 0 1 unknown []} {canary 0 1 moves [web in dc1]} {standby 0 1 moves [standby in dc2]} {web 1 1 stays []}] " +
		"1 [subset b of blue]}"
	if got := fmt.Sprint(servertest.Do(t, s, rpc.DrainPreview, servertest.DrainOfZone("")).Preview); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if all := servertest.Do(t, s, rpc.DrainList, &rpc.DrainListRequest{}).Drains; len(all) != 1 {
		t.Errorf("%d drains after a preview", len(all))
	}
}

func TestDrainPreviewComparesShares(t *testing.T) {
	s := servertest.OpenWith(t, func(d *server.Deps) { d.Names = remoteNames{} })
	for _, service := range []string{"spills", "split", "steady"} {
		servertest.PlaceInZones(t, s, service, "a", "b")
	}
	for _, text := range []string{
		`{"Kind":"traffic-policy","Name":"spills","MinHealthy":2,"Failover":["dc2"]}`,
		`{"Kind":"traffic-policy","Name":"steady","Split":[{"Weight":9},{"Weight":1,"Datacenter":"dc2"}]}`,
		`{"Kind":"traffic-policy","Name":"split","Split":[{"Weight":9,"ServiceSubset":"b"},{"Weight":1,"ServiceSubset":"a"}]}`,
		`{"Kind":"service-resolver","Name":"split","Subsets":{"a":{"Filter":"Node.Meta.rack == a"},"b":{"Filter":"Node.Meta.rack == b"}}}`,
	} {
		servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, text)})
	}
	const want = "[{split 1 1 moves [split (subset a) in dc1]} {spills 1 1 partly [spills in dc2]} {steady 1 1 stays []}]"
	if got := fmt.Sprint(servertest.Do(t, s, rpc.DrainPreview, servertest.DrainOfZone("")).Preview.Services); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestDrainPreviewFollowsSplitters(t *testing.T) {
	s := servertest.OpenWith(t, func(d *server.Deps) { d.Names = remoteNames{} })
	for service, subset := range map[string]string{"moves": "a", "stranded": "b"} {
		servertest.PlaceInZones(t, s, service, "a", "b")
		for _, zone := range []string{"a", "b"} {
			servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{
				Node: &catalog.Node{Name: "node-" + zone, Address: "10.0.0.1"}, SkipNodeUpdate: true,
				Service: &catalog.Service{
					Kind: definition.KindProxy, Name: service + "-proxy", Port: 1, Proxy: catalog.Proxy{DestinationServiceName: service},
				},
			}})
		}
		for _, text := range []string{
			`{"Kind":"service-resolver","Name":"%s","Subsets":{"%s":{"Filter":"Node.Meta.rack == %[2]s"}}}`,
			`{"Kind":"service-splitter","Name":"%s","Splits":[{"Weight":100,"ServiceSubset":"%s"}]}`,
		} {
			servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, fmt.Sprintf(text, service, subset))})
		}
	}
	const want = "[{stranded 1 1 nowhere []} {moves 1 1 stays []}]"
	if got := fmt.Sprint(servertest.Do(t, s, rpc.DrainPreview, servertest.DrainOfZone("")).Preview.Services); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestDrainPreviewIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := servertest.OpenWith(t, func(d *server.Deps) { d.Names = remoteNames{} })
		servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, `{"Kind":"traffic-policy","Name":"*","Failover":["dc4"]}`)})
		for n := range 600 {
			servertest.PlaceInZones(t, s, fmt.Sprint("s", n), "b")
		}
		servertest.PlaceInZones(t, s, "web", "a", "b")
		began := time.Now()
		p := servertest.Do(t, s, rpc.DrainPreview, servertest.DrainOfZone("")).Preview
		if took := time.Since(began); took >= rpc.DrainPreview.Takes || p.Affected != 601 || p.Unknown != 600 || len(p.Services) != 500 {
			t.Errorf("after %s: %d affected, %d unknown, %d listed", took, p.Affected, p.Unknown, len(p.Services))
		}
	})
}
