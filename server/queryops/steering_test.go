package queryops_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/steer"
	"consul.internal/test/servertest"
	"consul.internal/view"
)

func drainFor(t *testing.T, s rpc.Caller, zone string, lasts time.Duration) {
	t.Helper()
	servertest.Do(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: catalog.DrainOrder{Zone: zone, WholeDatacenter: zone == "", For: lasts}})
}

func sortedNodes(instances []*catalog.Instance) string {
	return strings.Join(slices.Sorted(slices.Values(strings.Fields(nodeNames(instances)))), " ")
}

// secondServer answers for dc2 with a server of its own.
type secondServer struct{ *server.Server }

func (s secondServer) Call(ctx context.Context, method string, in, out any) error {
	local := *in.(*rpc.QueryRemoteRequest)
	local.Datacenter = ""
	return s.Server.Call(ctx, method, &local, out)
}

func TestQueryObeysDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		far, _ := servertest.Open(t, true, 20*time.Second)
		s, _ := servertest.OpenDeps(t, true, 20*time.Second, func(d *server.Deps) {
			d.Remote, d.Datacenters = secondServer{far}, datacenterPool{datacenters: []string{"dc1", "dc2"}}
		})
		servertest.PlaceInZones(t, s, "web", "a", "b")
		servertest.PlaceInZones(t, far, "web", "x", "y")
		create(t, s, &query.Query{Name: "q", Service: query.Service{Service: "web", Failover: query.Failover{NearestN: 1}}})
		expect := func(in rpc.QueryExecuteRequest, want string) *steer.Candidates {
			t.Helper()
			in.Query = "q"
			old := servertest.Do(t, s, rpc.QueryExecute, &in)
			if got := fmt.Sprintf("%s %d: %s", old.Datacenter, old.Failovers, sortedNodes(old.Instances)); got != want || old.Candidates != nil {
				t.Errorf("release 0.2.0 gets %q and %v, want %q", got, old.Candidates, want)
			}
			in.Steers = true
			out := servertest.Do(t, s, rpc.QueryExecute, &in)
			if out.Candidates != nil {
				dc, drawn := out.Candidates.Draw(steer.Client{}, time.Now(), nil)
				if got := fmt.Sprintf("%s %d: %s", dc, out.Failovers, sortedNodes(drawn)); got != want {
					t.Errorf("the candidates give %q, want %q", got, want)
				}
			}
			return out.Candidates
		}
		var plain, named rpc.QueryExecuteRequest
		named.Datacenter = "dc1"
		if expect(plain, "dc1 0: node-a node-b") != nil {
			t.Error("there are candidates without a policy or a drain")
		}
		drainFor(t, s, "b", 4*time.Hour)
		expect(plain, "dc1 0: node-a")
		drainFor(t, s, "", 3*time.Hour)
		expect(named, "dc1 0: node-a")
		expect(plain, "dc2 1: node-x node-y")
		expect(rpc.QueryExecuteRequest{NoFailover: true}, "dc1 0: node-a node-b")
		drainFor(t, far, "x", 2*time.Hour)
		expect(rpc.QueryExecuteRequest{Limit: 1}, "dc2 1: node-y")
		drainFor(t, far, "", time.Hour)
		kept := expect(plain, "dc1 1: node-a node-b")
		for hours, want := range []string{"node-a node-b", "node-y", "node-x node-y", "node-a", "node-a node-b"} {
			_, drawn := kept.Draw(steer.Client{}, time.Now().Add(time.Duration(hours)*time.Hour+time.Second), nil)
			if got := sortedNodes(drawn); got != want {
				t.Errorf("after %d hours the kept candidates give %q, want %q", hours, got, want)
			}
		}
	})
}

func TestFailoverFromTheViewObeysDrains(t *testing.T) {
	at := func(node string, drains ...*catalog.Drain) *view.Service {
		mesh := &changefeed.Mesh{Resolver: &catalog.Resolver{Drains: drains}}
		return view.NewEndpoints("web", []*catalog.Instance{remoteInstance(node, catalog.Passing)}, mesh)
	}
	memory := &fakeView{services: map[string]*view.Service{"dc2": at("two", &catalog.Drain{Until: time.Now().Add(time.Hour)}), "dc3": at("three")}}
	s := servertest.OpenWith(t, func(d *server.Deps) {
		d.Names, d.Datacenters = memory, datacenterPool{datacenters: []string{"dc1", "dc2", "dc3"}}
	})
	for want, nearest := range map[string]int{"two": 1, "three": 2} {
		create(t, s, &query.Query{Name: want, Service: query.Service{Service: "web", Failover: query.Failover{NearestN: nearest}}})
		if got := nodeNames(servertest.Do(t, s, rpc.QueryExecute, &rpc.QueryExecuteRequest{Query: want, Brief: true}).Instances); got != want {
			t.Errorf("with NearestN %d: %q, want %q", nearest, got, want)
		}
	}
}

func TestQueryCarriesThePolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.Open(t, true, 20*time.Second)
		servertest.PlaceInZones(t, s, "web", "a", "b")
		down := catalog.Registration{
			Node:    &catalog.Node{Name: "down", Address: "10.0.0.2", Locality: &catalog.Locality{Region: "r", Zone: "b"}},
			Service: &catalog.Service{Name: "web"}, Checks: []*catalog.Check{{CheckID: "c", Status: catalog.Critical}},
		}
		servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: down})
		create(t, s, &query.Query{Template: query.Template{Type: query.PrefixMatch}, Service: query.Service{Service: "${name.full}"}})
		in := &rpc.QueryExecuteRequest{Query: "web", Steers: true, Brief: true}
		out := servertest.Do(t, s, rpc.QueryExecute, in)
		after := func(change func()) {
			t.Helper()
			in.MinIndex = out.Index
			done := make(chan struct{})
			go func() {
				defer close(done)
				out, _ = rpc.Call(t.Context(), s, rpc.QueryExecute, in)
			}()
			synctest.Wait()
			began := time.Now()
			change()
			if <-done; out == nil || time.Since(began) > time.Second {
				t.Fatalf("the watch returned %v after %s", out, time.Since(began))
			}
		}
		write := func(fields string) func() {
			return func() {
				servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: servertest.Entry(t, `{"Kind":"traffic-policy","Name":"web",`+fields+`}`)})
			}
		}
		if after(write(`"Split":[{"Weight":1,"Datacenter":"dc2"}],"Failover":["dc2"],"Sticky":true`)); out.Candidates != nil {
			t.Errorf("the query obeys %+v", out.Candidates.Policy)
		}
		after(write(`"Prefer":"zone","SpillBelow":100`))
		r, own := rand.New(rand.NewPCG(1, 2)), 0
		for range 1000 {
			client := steer.Client{Datacenter: "dc1", Locality: catalog.Locality{Region: "r", Zone: "b"}}
			if _, drawn := out.Candidates.Draw(client, time.Now(), r.Float64); nodeNames(drawn) == "node-b" {
				own++
			}
		}
		if own < 450 || own > 550 { // one of its two instances is healthy
			t.Errorf("zone b keeps %d of 1000", own)
		}
		if after(func() { drainFor(t, s, "b", time.Hour) }); nodeNames(out.Instances) != "node-a" {
			t.Errorf("with a drain: %s", nodeNames(out.Instances))
		}
	})
}
