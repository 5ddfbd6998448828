package server_test

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/view"
)

func drainOfZone(_ *matrix, secret string) *rpc.DrainRequest {
	return &rpc.DrainRequest{Target: by(secret), Order: catalog.DrainOrder{Zone: "b", For: time.Hour}}
}

func drainCalls() map[string]call {
	return map[string]call{
		"Drain.Start":   plain(rpc.DrainStart, drainOfZone),
		"Drain.Preview": plain(rpc.DrainPreview, drainOfZone),
		"Drain.Cancel": plain(rpc.DrainCancel, func(m *matrix, s string) *rpc.DrainCancelRequest {
			_, all := m.st.State().Drains(nil)
			return &rpc.DrainCancelRequest{Target: by(s), ID: all[0].ID}
		}),
		"Drain.List": plain(rpc.DrainList, func(_ *matrix, s string) *rpc.DrainListRequest {
			return &rpc.DrainListRequest{ReadOptions: asking(s)}
		}),
	}
}

// placeInZones registers one instance in each zone. A zone in capitals gets a critical one.
func placeInZones(t *testing.T, s rpc.Caller, service string, zones ...string) {
	t.Helper()
	for _, zone := range zones {
		r := catalog.Registration{
			Node: &catalog.Node{
				Name: "node-" + zone, Address: "10.0.0.1", Locality: &catalog.Locality{Region: "r", Zone: zone},
				Meta: map[string]string{"rack": strings.ToLower(zone)},
			},
			Service: &catalog.Service{Name: service},
		}
		if zone != strings.ToLower(zone) {
			r.Checks = []*catalog.Check{{CheckID: service, ServiceID: service, Status: catalog.Critical}}
		}
		do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: r})
	}
}

func TestDrainThatTakesOverNamesIsNotMisspelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := open(t, true, time.Second)
		placeInZones(t, s, "web", "b")
		rack := map[string]string{"rack": "b"}
		do(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: catalog.DrainOrder{Zone: "b", NodeMeta: rack, For: time.Hour}})
		do(t, s, rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "node-b"}})
		for _, c := range []struct {
			order catalog.DrainOrder
			warns bool
		}{
			{catalog.DrainOrder{Zone: "b"}, false},
			{catalog.DrainOrder{NodeMeta: rack}, false},
			{catalog.DrainOrder{Zone: "b", Service: "web"}, false},
			{catalog.DrainOrder{Zone: "b", Service: "wbe"}, true},
			{catalog.DrainOrder{Zone: "c"}, true},
		} {
			c.order.For = time.Hour
			in := &rpc.DrainRequest{Order: c.order}
			preview, start := do(t, s, rpc.DrainPreview, in).Warnings, do(t, s, rpc.DrainStart, in).Warnings
			if (len(preview) > 0) != c.warns || (len(start) > 0) != c.warns {
				t.Errorf("%+v: the preview warns %q, and the start %q", c.order, preview, start)
			}
		}
	})
}

func TestDrainEndsOrIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		s, st := openDeps(t, true, 20*time.Second, func(d *server.Deps) { d.Log = zap.New(core) })
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer stop()
		wg.Go(func() { s.Drains.EndDrains(ctx) })
		start := func(lasts time.Duration) *catalog.Drain {
			return do(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: catalog.DrainOrder{Zone: "b", For: lasts}}).Drain
		}
		long, short := start(time.Hour), start(90*time.Second)
		list := do(t, s, rpc.DrainList, &rpc.DrainListRequest{})
		if len(list.Drains) != 2 || list.Drains[0].ID != short.ID {
			t.Fatalf("listed %+v", list.Drains)
		}
		blocking := &rpc.DrainListRequest{ReadOptions: rpc.ReadOptions{MinIndex: list.Index}}
		time.Sleep(time.Minute)
		if list = do(t, s, rpc.DrainList, blocking); len(list.Drains) != 1 || !time.Now().Equal(short.Until) {
			t.Errorf("the query returned %s after the end, with %+v", time.Since(short.Until), list.Drains)
		}
		if d := do(t, s, rpc.DrainCancel, &rpc.DrainCancelRequest{ID: long.ID}).Drain; d == nil || d.ID != long.ID {
			t.Errorf("cancelled %+v", d)
		}
		index := st.State().Index()
		if d := do(t, s, rpc.DrainCancel, &rpc.DrainCancelRequest{ID: long.ID}).Drain; d != nil || st.State().Index() != index {
			t.Errorf("cancelled %+v again, or wrote to the log", d)
		}
		for message, n := range map[string]int{"a drain has started": 2, "a drain has ended": 1, "a drain was cancelled": 1} {
			if got := logs.FilterMessage(message).Len(); got != n {
				t.Errorf("%q was logged %d times, want %d", message, got, n)
			}
		}
	})
}

func TestDrainRefusalsAndWarnings(t *testing.T) {
	s, _ := open(t, true, 20*time.Second)
	placeInZones(t, s, "web", "a")
	placeInZones(t, s, "db", "b")
	for want, o := range map[string]catalog.DrainOrder{
		"":                                  {Zone: "A", Service: "Web", NodeMeta: map[string]string{"rack": "a"}},
		`Zone "c" has no instance`:          {Zone: "c"},
		`Service "wbe" has no instance`:     {Zone: "a", Service: "wbe"},
		"matches NodeMeta":                  {NodeMeta: map[string]string{"rack": "7"}},
		"no instance of service db in zone": {Zone: "a", Service: "db"},
	} {
		o.For = time.Hour
		in := &rpc.DrainRequest{Order: o}
		previewed, started := do(t, s, rpc.DrainPreview, in).Warnings, do(t, s, rpc.DrainStart, in).Warnings
		if len(started) != min(len(want), 1) || !strings.Contains(fmt.Sprint(started), want) || !reflect.DeepEqual(previewed, started) {
			t.Errorf("warnings %q and %q, want %q", previewed, started, want)
		}
	}
	denied(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: catalog.DrainOrder{Zone: "a"}}, fault.Invalid, "For is missing")
	for len(do(t, s, rpc.DrainList, &rpc.DrainListRequest{}).Drains) < catalog.MaxDrains {
		do(t, s, rpc.DrainStart, drainOfZone(nil, ""))
	}
	denied(t, s, rpc.DrainPreview, drainOfZone(nil, ""), fault.Conflict, "which is the limit")
}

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
	s := openWith(t, func(d *server.Deps) { d.Names = remoteNames{} })
	for service, zones := range map[string]string{
		"web": "a b c", "sick": "D b", "other": "a", "last": "b c", "standby": "b", "canary": "b", "hidden": "b", "pair": "b", "blue": "a b",
	} {
		placeInZones(t, s, service, strings.Fields(zones)...)
	}
	for _, text := range []string{
		`{"Kind":"traffic-policy","Name":"standby","Failover":["dc2"]}`,
		`{"Kind":"traffic-policy","Name":"hidden","Failover":["dc3"]}`,
		`{"Kind":"traffic-policy","Name":"canary","Split":[{"Weight":9},{"Weight":1,"Service":"web"}]}`,
		`{"Kind":"service-resolver","Name":"pair","Failover":{"*":{"Service":"last"}}}`,
		`{"Kind":"service-resolver","Name":"blue","DefaultSubset":"b","Subsets":{"b":{"Filter":"Node.Meta.rack == b"}}}`,
	} {
		do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: entry(t, text)})
	}
	do(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: catalog.DrainOrder{Zone: "c", For: time.Hour}})
	const want = "{dc1 8 4 1 [{last 0 1 nowhere []} {pair 0 1 nowhere []} {sick 0 1 nowhere []} {blue 1 1 nowhere []} " +
		"{hidden 0 1 unknown []} {canary 0 1 moves [web in dc1]} {standby 0 1 moves [standby in dc2]} {web 1 1 stays []}]}"
	if got := fmt.Sprint(do(t, s, rpc.DrainPreview, drainOfZone(nil, "")).Preview); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if all := do(t, s, rpc.DrainList, &rpc.DrainListRequest{}).Drains; len(all) != 1 {
		t.Errorf("%d drains after a preview", len(all))
	}
}

func TestDrainPreviewComparesShares(t *testing.T) {
	s := openWith(t, func(d *server.Deps) { d.Names = remoteNames{} })
	for _, service := range []string{"spills", "split", "steady"} {
		placeInZones(t, s, service, "a", "b")
	}
	for _, text := range []string{
		`{"Kind":"traffic-policy","Name":"spills","MinHealthy":2,"Failover":["dc2"]}`,
		`{"Kind":"traffic-policy","Name":"steady","Split":[{"Weight":9},{"Weight":1,"Datacenter":"dc2"}]}`,
		`{"Kind":"traffic-policy","Name":"split","Split":[{"Weight":9,"ServiceSubset":"b"},{"Weight":1,"ServiceSubset":"a"}]}`,
		`{"Kind":"service-resolver","Name":"split","Subsets":{"a":{"Filter":"Node.Meta.rack == a"},"b":{"Filter":"Node.Meta.rack == b"}}}`,
	} {
		do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: entry(t, text)})
	}
	const want = "[{split 1 1 moves [split (subset a) in dc1]} {spills 1 1 partly [spills in dc2]} {steady 1 1 stays []}]"
	if got := fmt.Sprint(do(t, s, rpc.DrainPreview, drainOfZone(nil, "")).Preview.Services); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestDrainPreviewFollowsSplitters(t *testing.T) {
	s := openWith(t, func(d *server.Deps) { d.Names = remoteNames{} })
	for service, subset := range map[string]string{"moves": "a", "stranded": "b"} {
		placeInZones(t, s, service, "a", "b")
		for _, zone := range []string{"a", "b"} {
			do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{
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
			do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: entry(t, fmt.Sprintf(text, service, subset))})
		}
	}
	const want = "[{stranded 1 1 nowhere []} {moves 1 1 stays []}]"
	if got := fmt.Sprint(do(t, s, rpc.DrainPreview, drainOfZone(nil, "")).Preview.Services); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestDrainPreviewIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openWith(t, func(d *server.Deps) { d.Names = remoteNames{} })
		do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: entry(t, `{"Kind":"traffic-policy","Name":"*","Failover":["dc4"]}`)})
		for n := range 600 {
			placeInZones(t, s, fmt.Sprint("s", n), "b")
		}
		placeInZones(t, s, "web", "a", "b")
		began := time.Now()
		p := do(t, s, rpc.DrainPreview, drainOfZone(nil, "")).Preview
		if took := time.Since(began); took >= rpc.DrainPreview.Takes || p.Affected != 601 || p.Unknown != 600 || len(p.Services) != 500 {
			t.Errorf("after %s: %d affected, %d unknown, %d listed", took, p.Affected, p.Unknown, len(p.Services))
		}
	})
}

func TestDrainPreviewHidesServices(t *testing.T) {
	m := newMatrix(t)
	placeInZones(t, m.TrustedCaller(), "web", "b")
	placeInZones(t, m.TrustedCaller(), "db", "b")
	rights := policy(t, m, "drains", `operator = "write", service "db" { policy = "read" }`)
	token := do(t, m, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{
		ACLWrite: writing(master), Set: acl.Token{Policies: []acl.Link{{ID: rights.ID}}},
	}).Token
	p := do(t, m, rpc.DrainPreview, drainOfZone(m, token.SecretID)).Preview
	if p.Nowhere != 2 || len(p.Services) != 1 || p.Services[0].Service != "db" {
		t.Errorf("%+v", p)
	}
}

func TestDrainWaitsForUpgrade(t *testing.T) {
	outdated := func(capability.Level) (agents, datacenters []string) { return []string{"c1"}, nil }
	s, _, upgrade := besideOldServer(t, backend.Config{Datacenter: "dc1"}, server.Deps{Outdated: outdated})
	denied(t, s, rpc.DrainPreview, drainOfZone(nil, ""), fault.Conflict, "upgrade all servers first")
	denied(t, s, rpc.DrainStart, drainOfZone(nil, ""), fault.Conflict, "upgrade all servers first")
	upgrade()
	if warnings := fmt.Sprint(do(t, s, rpc.DrainStart, drainOfZone(nil, "")).Warnings); !strings.Contains(warnings, "upgraded: c1") {
		t.Errorf("warnings: %s", warnings)
	}
}
