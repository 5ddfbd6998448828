package drainops_test

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/test/servertest"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestDrainThatTakesOverNamesIsNotMisspelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.Open(t, true, time.Second)
		servertest.PlaceInZones(t, s, "web", "b")
		rack := map[string]string{"rack": "b"}
		servertest.Do(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: catalog.DrainOrder{Zone: "b", NodeMeta: rack, For: time.Hour}})
		servertest.Do(t, s, rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "node-b"}})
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
			preview, start := servertest.Do(t, s, rpc.DrainPreview, in).Warnings, servertest.Do(t, s, rpc.DrainStart, in).Warnings
			if (len(preview) > 0) != c.warns || (len(start) > 0) != c.warns {
				t.Errorf("%+v: the preview warns %q, and the start %q", c.order, preview, start)
			}
		}
	})
}

func TestDrainEndsOrIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		s, st := servertest.OpenDeps(t, true, 20*time.Second, func(d *server.Deps) { d.Log = zap.New(core) })
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer stop()
		wg.Go(func() { s.Drains.EndDrains(ctx) })
		start := func(lasts time.Duration) *catalog.Drain {
			return servertest.Do(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: catalog.DrainOrder{Zone: "b", For: lasts}}).Drain
		}
		long, short := start(time.Hour), start(90*time.Second)
		list := servertest.Do(t, s, rpc.DrainList, &rpc.DrainListRequest{})
		if len(list.Drains) != 2 || list.Drains[0].ID != short.ID {
			t.Fatalf("listed %+v", list.Drains)
		}
		blocking := &rpc.DrainListRequest{ReadOptions: rpc.ReadOptions{MinIndex: list.Index}}
		time.Sleep(time.Minute)
		if list = servertest.Do(t, s, rpc.DrainList, blocking); len(list.Drains) != 1 || !time.Now().Equal(short.Until) {
			t.Errorf("the query returned %s after the end, with %+v", time.Since(short.Until), list.Drains)
		}
		if d := servertest.Do(t, s, rpc.DrainCancel, &rpc.DrainCancelRequest{ID: long.ID}).Drain; d == nil || d.ID != long.ID {
			t.Errorf("cancelled %+v", d)
		}
		index := st.State().Index()
		if d := servertest.Do(t, s, rpc.DrainCancel, &rpc.DrainCancelRequest{ID: long.ID}).Drain; d != nil || st.State().Index() != index {
			t.Errorf("cancelled %+v again, or wrote to the log", d)
		}
		synctest.Wait() // EndDrains logs after its write
		for message, n := range map[string]int{"a drain has started": 2, "a drain has ended": 1, "a drain was cancelled": 1} {
			if got := logs.FilterMessage(message).Len(); got != n {
				t.Errorf("%q was logged %d times, want %d", message, got, n)
			}
		}
	})
}

func TestDrainRefusalsAndWarnings(t *testing.T) {
	s, _ := servertest.Open(t, true, 20*time.Second)
	servertest.PlaceInZones(t, s, "web", "a")
	servertest.PlaceInZones(t, s, "db", "b")
	idle := catalog.Registration{Node: &catalog.Node{Name: "idle", Address: "10.0.0.9"}}
	servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: idle})
	for want, o := range map[string]catalog.DrainOrder{
		`no node "idel": check the spelling`: {Node: "idel"},
		"no service to drain: the drain":     {Node: "Idle"},
		"db in node node-a: the drain":       {Node: "node-a", Service: "db"},

		"":                                  {Zone: "A", Service: "Web", NodeMeta: map[string]string{"rack": "a"}},
		`Zone "c" has no instance`:          {Zone: "c"},
		`Service "wbe" has no instance`:     {Zone: "a", Service: "wbe"},
		"matches NodeMeta":                  {NodeMeta: map[string]string{"rack": "7"}},
		"no instance of service db in zone": {Zone: "a", Service: "db"},
	} {
		o.For = time.Hour
		in := &rpc.DrainRequest{Order: o}
		previewed, started := servertest.Do(t, s, rpc.DrainPreview, in).Warnings, servertest.Do(t, s, rpc.DrainStart, in).Warnings
		if len(started) != min(len(want), 1) || !strings.Contains(fmt.Sprint(started), want) || !reflect.DeepEqual(previewed, started) {
			t.Errorf("warnings %q and %q, want %q", previewed, started, want)
		}
	}
	servertest.Denied(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: catalog.DrainOrder{Zone: "a"}}, fault.Invalid, "For is missing")
	for len(servertest.Do(t, s, rpc.DrainList, &rpc.DrainListRequest{}).Drains) < catalog.MaxDrains {
		servertest.Do(t, s, rpc.DrainStart, servertest.DrainOfZone(""))
	}
	servertest.Denied(t, s, rpc.DrainPreview, servertest.DrainOfZone(""), fault.Conflict, "which is the limit")
}

func TestDrainWarnsOfVanishingNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.Open(t, true, time.Second)
		servertest.PlaceInZones(t, s, "web", "b")
		wantWarning := func(fields, want string) {
			t.Helper()
			servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, `{"Kind":"traffic-policy","Name":"*",`+fields+"}")})
			if got := fmt.Sprint(servertest.Do(t, s, rpc.DrainPreview, servertest.DrainOfZone("")).Warnings); !strings.Contains(got, want) {
				t.Errorf("with %s: %s, want %s", fields, got, want)
			}
		}
		wantWarning(`"Failover":["dc2"]`, "will vanish when the drain ends")
		wantWarning(`"Failover":["dc2"],"Everywhere":true`, "[]")
	})
}
