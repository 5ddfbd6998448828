package proxy

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/definition"
	"consul.internal/model/dnszone"
	"consul.internal/steer"
	"consul.internal/view"
)

// world has the same instances and rules for DNS and for the mesh. An instance's address is 10.0.0.N.
type world struct {
	authdns.Source
	instances map[[2]string][]*catalog.Instance // by datacenter and service
	drains    map[string][]*catalog.Drain       // by datacenter
	policy    *catalog.Policy                   // of db
	count     int
}

func newWorld(p *catalog.Policy) *world {
	return &world{instances: map[[2]string][]*catalog.Instance{}, drains: map[string][]*catalog.Drain{}, policy: p}
}

func (w *world) Zones(context.Context) *dnszone.List { return nil }

func (w *world) add(dc, service, zone string, weight int, status catalog.Status) *catalog.Instance {
	w.count++
	i := &catalog.Instance{
		Node: &catalog.Node{Name: fmt.Sprint("n", w.count), Datacenter: dc, Address: fmt.Sprint("10.0.0.", w.count),
			Locality: &catalog.Locality{Zone: zone}},
		Service: &catalog.Service{ID: service, Name: service, Port: w.count, Weights: catalog.Weights{Passing: weight, Warning: weight / 2}},
		Checks:  []*catalog.Check{{CheckID: "c", Status: status}},
	}
	w.instances[[2]string{dc, service}] = append(w.instances[[2]string{dc, service}], i)
	return i
}

func (w *world) drain(dc, zone string) {
	w.drains[dc] = append(w.drains[dc], &catalog.Drain{Zone: zone, Until: time.Now().Add(time.Hour)})
}

func (w *world) Service(_ context.Context, dc, name string) (*view.Service, view.State, error) {
	dc = cmp.Or(dc, "dc1")
	rules := &catalog.Resolver{Service: name, Drains: w.drains[dc]}
	if name == "db" {
		rules.Policy = w.policy
	}
	return view.NewEndpoints(name, w.instances[[2]string{dc, name}], &changefeed.Mesh{Resolver: rules}), view.State{}, nil
}

func (w *world) Node(context.Context, string, string) (*view.Node, view.State, error) {
	return nil, view.State{}, nil
}

func (w *world) State(context.Context, string) (view.State, error) { return view.State{}, nil }

// sidecars is the Source of the sidecars of a world's instances.
type sidecars struct {
	Source
	*world
}

func (s sidecars) Endpoints(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	svc, st, err := s.Service(ctx, dc, name)
	svc.Instances = slices.Clone(svc.Instances)
	for n, i := range svc.Instances {
		car := *i.Service
		car.Kind, car.ID, car.Proxy.DestinationServiceID = definition.KindProxy, car.ID+definition.SidecarSuffix, car.ID
		svc.Instances[n] = &catalog.Instance{Node: i.Node, Service: &car, Checks: i.Checks, HealthySince: i.HealthySince}
	}
	return svc, st, err
}

// caller returns the attempts of a sidecar whose agent is the node n1 in zone a.
func (w *world) caller(nodeID string) *attempts {
	p := &Proxy{cfg: Config{Datacenter: "dc1", Node: "n1", NodeID: nodeID, Locality: &catalog.Locality{Zone: "a"}}}
	p.deps.Source = sidecars{world: w}
	s := &sidecar{service: new(catalog.Service), token: func() string { return "" }}
	return &attempts{link: &link{p: p, sidecar: s}, route: &route{endpoints: map[instance]*endpoint{}, limits: limits{ejection: time.Minute}}}
}

// firstAttempts returns the part of n connections that each port gets.
func (a *attempts) firstAttempts(to target, n int) map[int]float64 {
	got := map[int]float64{}
	found, _ := a.find(context.Background(), to, a.route.degraded())
	for range n {
		if e, _ := a.route.pick(a.p, found, nil); e != nil {
			got[e.port] += 1 / float64(n)
		}
	}
	return got
}

// order returns what one connection tries if every instance fails. A "+" marks the short timeout.
func (a *attempts) order(to target) string {
	var tried []string
	failed := map[*endpoint]bool{}
	for _, all := range []bool{false, true} {
		found, _ := a.find(context.Background(), to, all)
		for e, more := a.route.pick(a.p, found, failed); e != nil; e, more = a.route.pick(a.p, found, failed) {
			failed[e], tried = true, append(tried, fmt.Sprint(e.port, ":", e.service, ".", e.datacenter))
			if more || a.reserve {
				tried[len(tried)-1] += "+"
			}
		}
	}
	return strings.Join(tried, " ")
}

func sameShares(got, want map[int]float64, within float64) bool {
	for _, m := range []map[int]float64{got, want} {
		for port := range m {
			if math.Abs(got[port]-want[port]) > within {
				return false
			}
		}
	}
	return true
}

func randomWorld(r *rand.Rand) *world {
	one := func(of ...string) string { return of[r.IntN(len(of))] }
	w := newWorld(&catalog.Policy{
		Weighted: true, Sticky: r.IntN(4) == 0, Prefer: catalog.Nearness(one("", "node", "zone")), SpillBelow: r.IntN(2) * 70,
		MinHealthy: r.IntN(3), Failover: []string{"dc2", "dc3"}[:r.IntN(3)], Warmup: time.Duration(r.IntN(2)) * time.Minute,
		LastResort: catalog.LastResort(one("", "critical")),
	})
	for _, to := range []catalog.Target{{}, {Datacenter: "dc2"}, {Service: "canary"}}[:r.IntN(4)] {
		w.policy.Split = append(w.policy.Split, catalog.Leg{Weight: float64(r.IntN(4)), To: to})
	}
	for _, dc := range []string{"dc1", "dc2", "dc3"} {
		for range r.IntN(7) {
			i := w.add(dc, one("db", "db", "canary"), one("a", "b", "c"), 1+r.IntN(9), catalog.Status(one("passing", "warning", "critical")))
			i.HealthySince = time.Now().Add(-time.Duration(r.IntN(200)) * time.Second).UnixMilli()
		}
		if r.IntN(3) == 0 {
			w.drain(dc, one("", "a", "b"))
		}
	}
	return w
}

func TestProxyAndDNSAgree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(150) {
			r := rand.New(rand.NewPCG(seed, 1))
			w, id := randomWorld(r), fmt.Sprint("id", seed)
			z := authdns.New(authdns.Options{
				Settings: authdns.Settings{Domain: "consul.", Datacenter: "dc1"}, Random: r.Uint64,
				Agent: authdns.Agent{Node: "n1", ID: id, Locality: catalog.Locality{Zone: "a"}},
			}, w, func(int, func(i, j int)) {})
			name, to := z.Parse("db.service.consul."), target{name: "db"}
			if seed%5 == 0 {
				name, to.home = z.Parse("db.service.dc1.consul."), true
			}
			got := w.caller(id).firstAttempts(to, 2000)

			drawn := map[int]float64{}
			a := z.AnswerTo(t.Context(), name, dns.TypeA, netip.MustParseAddr("127.0.0.1"))
			for picker, n := new(steer.Picker), 0; len(a.Answer) > 0 && n < 20000; n++ {
				record := a.Answer[0]
				if !w.policy.Sticky {
					picked, _ := picker.Pick(a.Draw.Pick, r.Uint64(), 1)
					record = a.Draw.Records[picked[0]]
				}
				drawn[int(record.(*dns.A).A.To4()[3])] += 1.0 / 20000
			}
			if !sameShares(got, drawn, 0.02) {
				t.Errorf("seed %d, %+v: the proxy picks %v, A records are %v", seed, *w.policy, got, drawn)
			}

			weights, total := map[int]float64{}, 0.0
			for _, rr := range z.Answer(t.Context(), name, dns.TypeSRV).Answer {
				srv := rr.(*dns.SRV)
				weights[int(srv.Port)], total = float64(srv.Weight), total+float64(srv.Weight)
			}
			for port := range weights {
				weights[port] /= total
			}
			if !w.policy.Sticky && !sameShares(got, weights, 0.002) {
				t.Errorf("seed %d, %+v: the proxy picks %v, SRV weights are %v", seed, *w.policy, got, weights)
			}
		}
	})
}

func TestOrderOfRetries(t *testing.T) {
	w := newWorld(&catalog.Policy{Prefer: catalog.PreferZone, Failover: []string{"dc2"},
		Split: []catalog.Leg{{Weight: 9}, {Weight: 1, To: catalog.Target{Service: "canary"}}}})
	w.add("dc1", "db", "drained", 1, catalog.Passing)
	w.add("dc2", "db", "a", 1, catalog.Passing)
	w.add("dc1", "db", "b", 1, catalog.Passing)
	w.add("dc1", "canary", "b", 1, catalog.Passing)
	w.add("dc1", "db", "a", 1, catalog.Passing)
	w.add("dc1", "db", "a", 1, catalog.Critical)
	w.drain("dc1", "drained")
	if got, want := w.caller("").order(target{name: "db"}), "5:db.dc1+ 4:canary.dc1+ 3:db.dc1+ 2:db.dc2+ 1:db.dc1"; got != want {
		t.Errorf("tried %s, want %s", got, want)
	}
	a := w.caller("")
	a.sidecar.service.Locality = &catalog.Locality{Zone: "b"}
	if got := a.firstAttempts(target{name: "db"}, 100); !sameShares(got, map[int]float64{3: 0.9, 4: 0.1}, 0.001) {
		t.Errorf("a sidecar in zone b picks %v", got)
	}
}

func TestOnlyInstanceGetsTheWholeTimeout(t *testing.T) {
	w := newWorld(nil)
	w.add("dc1", "db", "a", 1, catalog.Passing)
	if got := w.caller("").order(target{name: "db"}); got != "1:db.dc1" {
		t.Errorf("tried %s", got)
	}
}

func TestEjectionKeepsTheShares(t *testing.T) {
	w := newWorld(&catalog.Policy{Failover: []string{"dc3"}, Split: []catalog.Leg{{Weight: 8}, {Weight: 2, To: catalog.Target{Datacenter: "dc2"}}}})
	for _, dc := range []string{"dc1", "dc1", "dc1", "dc1", "dc2", "dc3"} {
		w.add(dc, "db", "a", 1, catalog.Passing)
	}
	a, to := w.caller("id"), target{name: "db"}
	eject := func(port int) {
		a.route.report(a.route.endpoint(instance{"dc1", "db", fmt.Sprint("10.0.0.", port), port, false}), context.DeadlineExceeded)
	}
	eject(1)
	if got := a.firstAttempts(to, 100); !sameShares(got, map[int]float64{2: 0.25, 3: 0.25, 4: 0.25, 5: 0.25}, 0.001) {
		t.Errorf("picks %v", got)
	}

	w.policy, a = &catalog.Policy{Sticky: true}, w.caller("id")
	for port := range a.firstAttempts(to, 10) {
		eject(port)
		if got := a.firstAttempts(to, 10); len(got) != 1 || got[port] > 0 {
			t.Errorf("with Sticky and port %d ejected: %v", port, got)
		}
	}
}

// queryOf is a Source whose prepared queries find the given candidates.
type queryOf struct {
	Source
	found *steer.Candidates
}

func (q queryOf) Query(context.Context, string, string, string) (Result, error) {
	return Result{"dc1", "db", q.found.Sites[0].Instances, q.found, q.found.Sorted}, nil
}

func TestQueryUpstreamIsSteered(t *testing.T) {
	w := newWorld(nil)
	for n, zone := range []string{"drained", "b", "a", "a"} {
		w.add("dc1", "db", zone, n+1, catalog.Passing)
	}
	w.drain("dc1", "drained")
	found := &steer.Candidates{
		Policy: &catalog.Policy{Prefer: catalog.PreferZone},
		Sites:  []steer.Site{{Datacenter: "dc1", Instances: w.instances[[2]string{"dc1", "db"}], Drains: w.drains["dc1"]}},
	}
	a, to := w.caller(""), target{name: "q", query: true}
	a.p.deps.Source = queryOf{found: found}
	if got := a.firstAttempts(to, 70); !sameShares(got, map[int]float64{3: 3.0 / 7, 4: 4.0 / 7}, 0.001) {
		t.Errorf("picks %v", got)
	}
	found.Sorted = true
	if got, want := a.order(to), "3:db.dc1+ 4:db.dc1+ 2:db.dc1+ 1:db.dc1"; got != want {
		t.Errorf("with Near it tried %s, want %s", got, want)
	}
}

func TestSharesOfTheAgentComeFirst(t *testing.T) {
	w := newWorld(nil)
	first := w.add("dc1", "db", "a", 1, catalog.Passing)
	a := w.caller("")
	shares := group{{Target: &steer.Target{Datacenter: "dc1", Service: "db"}, Instance: first, Share: 1}}
	a.p.deps.Shares = func(context.Context, string, string) []steer.Share { return shares }
	first.Service.Kind = definition.KindProxy
	if got, want := a.order(target{name: "db"}), "1:db.dc1"; got != want {
		t.Errorf("tried %s, want %s", got, want)
	}
	w.add("dc1", "db", "a", 100, catalog.Passing)
	if got, want := a.order(target{name: "db"}), "1:db.dc1+ 2:db.dc1"; got != want {
		t.Errorf("tried %s, want %s", got, want)
	}
}
