package ui

import (
	"context"
	"fmt"
	"math"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/steered"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/steer"
)

// fixedShares is a Surveyor with one answer.
type fixedShares struct{ choice steer.Choice }

func (f fixedShares) Survey(context.Context, steered.SurveyRequest) *steered.Survey {
	return &steered.Survey{Choice: f.choice}
}

// spread returns a split over datacenters, each with instances of all states and two weights.
func spread(name string, datacenters, zones, instances int, p *catalog.Policy) steer.Choice {
	var targets []steer.Target
	for d := range datacenters {
		t := steer.Target{Datacenter: fmt.Sprint(name, d), Service: name, Leg: d, Weight: float64(d + 1)}
		t.Drains = []*catalog.Drain{{Zone: name + "1"}}
		for n := range instances {
			s := &catalog.Service{ID: fmt.Sprint(name, d, "-", n), Name: name, Weights: catalog.Weights{Passing: 1 + 8*(n%2)}}
			if zones > 0 {
				s.Locality = &catalog.Locality{Zone: fmt.Sprint(name, n%zones)}
			}
			health := map[int]steer.Health{2: steer.Failing, 5: steer.InMaintenance}[n%7]
			t.Add(&catalog.Instance{Node: &catalog.Node{Name: name}, Service: s}, health)
		}
		targets = append(targets, t)
	}
	return steer.Choose(steer.Policy{Traffic: p}, targets)
}

func TestFlowHasTheSharesOfSteer(t *testing.T) {
	for _, weighted := range []bool{false, true} {
		ch := spread("web", 2, 3, 7, &catalog.Policy{Weighted: weighted})
		want := map[string]float64{}
		for _, s := range ch.Shares(weighted) {
			want[s.Instance.Service.ID] = s.Share
		}
		f, states := new(flow), map[flowState]int{}
		f.list(flowTree(&call{app: new(app)}, "web", &ch, false), 0, 100)
		for _, n := range f.Rows {
			if n.instances {
				if states[n.State]++; math.Abs(n.Share-want[n.Title]) > 1e-9 {
					t.Errorf("weighted %v: %s has %v, want %v", weighted, n.Title, n.Share, want[n.Title])
				}
			}
		}
		if got := fmt.Sprint(states); got != "map[drained:4 failing:2 maintenance:2 serving:6]" {
			t.Errorf("the states are %s", got)
		}
	}
}

// TestFlowOfAnySize checks that cards stay apart and inside, that each column has all lookups, and that the page stays small.
func TestFlowOfAnySize(t *testing.T) {
	for _, name := range []string{"web", strings.Repeat(evil, 20)} {
		for _, size := range [][3]int{{1, 0, 0}, {1, 0, 2}, {2, 0, 500}, {1, 3, 1000}, {3, 50, 300}, {32, 9, 60}} {
			ch := spread(name, size[0], size[1], size[2], nil)
			root := flowTree(&call{app: new(app)}, name, &ch, false).pruned(flowTargets, flowZones)
			for _, p := range []*picture{drawColumns(root, wideFlow), drawColumns(root, besideFlow), drawOutline(root)} {
				for n, a := range p.Cards {
					for _, b := range p.Cards[:n] {
						if a.X < b.X+b.W && b.X < a.X+a.W && a.Y < b.Y+b.H && b.Y < a.Y+a.H {
							t.Fatalf("%v: %+v covers %+v", size, a, b)
						}
					}
					if a.X+a.W > p.Width || a.Y+a.H > p.Height || len(p.Cards) > 60 {
						t.Fatalf("%v: %+v is outside, or one of too many (%d)", size, a, len(p.Cards))
					}
				}
			}
			var sums [4]float64
			f := new(flow)
			f.list(root, 0, 100)
			for _, n := range f.Rows {
				sums[n.Depth] += n.Share
			}
			if (size[2] > 0 && math.Abs(sums[1]-1) > 1e-9) || (size[0] <= flowTargets && math.Abs(sums[2]-sums[1]) > 1e-9) {
				t.Errorf("%v: the columns have %v", size, sums)
			}
			h := serve(t, &world{many: 30, name: name, shares: fixedShares{ch}}, false, Config{})
			for _, path := range []string{"web", "web/routing"} {
				page := get(h, "/ui/dc1/services/"+path).Body.String()
				if len(page) > 100<<10 || !strings.Contains(page, `class="columns"`) ||
					strings.Contains(page, "<script>alert") || strings.Contains(page, "%!") || strings.Contains(page, "NaN") {
					t.Errorf("%v: %s has %d bytes, lacks the diagram, or has a wrong text", size, path, len(page))
				}
			}
		}
	}
}

func TestServiceWithInstancesOnlyElsewhere(t *testing.T) {
	for instances, want := range []int{404, 200} {
		w := &world{shares: fixedShares{spread("web", 1, 0, instances, nil)}}
		if r := get(serve(t, w, false, Config{}), "/ui/dc1/services/web"); r.Code != want {
			t.Errorf("with %d instances: status %d", instances, r.Code)
		}
	}
}

// silentDatacenters is a world in which only dc1 and dc2 answer.
type silentDatacenters struct{ *world }

func (s silentDatacenters) Call(ctx context.Context, method string, in, out any) error {
	if list, ok := out.(*rpc.DatacentersReply); ok {
		for n := range 100 {
			list.Datacenters = append(list.Datacenters, fmt.Sprint("dc", n+1))
		}
		return nil
	}
	if dc := rpc.ReadOf(in).Datacenter; dc != "dc1" && dc != "dc2" {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.world.Call(ctx, method, in, out)
}

func TestElsewhereDoesNotWaitForDeadDatacenters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := &edge.Base{
			Caller:   silentDatacenters{&world{many: 2, name: "web"}},
			Settings: func() edge.Settings { return edge.Settings{Datacenter: "dc1"} },
		}
		c, d := &call{app: &app{Deps: withStubs(Deps{Base: base})}, dc: "dc1", r: httptest.NewRequest("GET", "/", nil), q: url.Values{}}, new(serviceData)
		began := time.Now()
		d.loadElsewhere(c, new(page))
		if rows := d.Elsewhere; time.Since(began) > asideTimeout || len(rows) != instancesPerPage ||
			rows[0].Health.All() != 2 || rows[1] != (serviceThere{Datacenter: "dc3", Silent: true}) {
			t.Errorf("after %s: %+v", time.Since(began), rows)
		}
	})
}
