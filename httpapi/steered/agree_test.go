package steered

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver"
	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/roster"
	"consul.internal/test/harness"
	"consul.internal/view"
)

// TestAllAgree checks in random worlds that ?steered, SRV weights, the frequency of A answers, explanations and surveys have
// the same shares, that these add up to 1, and that a name with a healthy instance is never empty.
func TestAllAgree(t *testing.T) {
	seen := map[string]bool{}
	for seed := range harness.Size[uint64](100, 1000) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, seed)
			for _, kind := range w.check() {
				seen[kind] = true
			}
			if t.Failed() {
				t.Fatalf("seed %d, policy %+v, states %+v", seed, w.policy, w.states)
			}
		})
	}
	for _, kind := range []string{"node", "zone", "region", "datacenter", "failover", "drained", "lost", "last_resort", "empty", "unknown"} {
		if !seen[kind] {
			t.Errorf("no world had the outcome %q", kind)
		}
	}
}

// world is a lab with random content. Each instance has an address of its own.
type world struct {
	*lab
	rand    *rand.Rand
	policy  *catalog.Policy
	healthy map[string]bool // the datacenters with an instance that passes its checks
	drained bool
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func newWorld(t *testing.T, seed uint64) *world {
	r := rand.New(rand.NewPCG(seed, 32))
	w := &world{lab: newLab(t), rand: r, healthy: map[string]bool{}}
	if r.IntN(8) > 0 {
		w.policy = randomPolicy(r)
	}
	for d, dc := range datacenters() {
		sickness := oneOf(r, 0, 0.3, 0.6, 1)
		for n := range r.IntN(7) {
			w.add(dc, 1+100*d+n, oneOf(r, "a", "b", "c"), weight(oneOf(r, 0, 1, 1, 10, 90)), func(i *catalog.Instance) {
				i.Node.Locality.Region, i.Service.Address = oneOf(r, "eu", "eu", "us"), i.Node.Address
				i.HealthySince = time.Now().Add(-oneOf(r, time.Hour, time.Hour, 10*time.Second, 0)).UnixMilli()
				check := &catalog.Check{CheckID: "http", Status: oneOf(r, catalog.Passing, catalog.Passing, catalog.Warning)}
				if r.Float64() < sickness {
					check = &catalog.Check{CheckID: oneOf(r, "http", catalog.SerfHealth, catalog.NodeMaintenance), Status: catalog.Critical}
				}
				i.Checks, w.healthy[dc] = []*catalog.Check{check}, w.healthy[dc] || check.Status != catalog.Critical
			})
		}
		var drains []*catalog.Drain
		if r.IntN(3) == 0 {
			until := time.Now().Add(oneOf(r, time.Hour, time.Hour, -time.Second))
			drains = append(drains, &catalog.Drain{ID: dc, Zone: oneOf(r, "", "a", "b"), Until: until})
			w.drained = w.drained || (d == 0 && until.After(time.Now()))
		}
		w.steer(dc, w.policy, drains...)
		switch age := oneOf(r, 3*time.Second, time.Minute); r.IntN(8) {
		case 0:
			w.states[dc] = view.State{Stale: true, Age: age}
		case 1, 2:
			w.states[dc] = view.State{Stale: d > 0, Age: age, Lost: d > 0, LastCurrent: time.Now().Add(-age)}
		case 3:
			w.failures[dc] = oneOf[error](r, nil, fault.Unavailable)
		}
	}
	return w
}

func randomPolicy(r *rand.Rand) *catalog.Policy {
	p := &catalog.Policy{
		Own: true, Weighted: r.IntN(3) > 0, Answers: oneOf(r, 0, 0, 1, 3), Sticky: r.IntN(4) == 0,
		Prefer:     oneOf(r, "", catalog.PreferNode, catalog.PreferZone, catalog.PreferRegion),
		Failover:   oneOf(r, nil, []string{"dc2"}, []string{"dc3", "dc2"}, []string{catalog.Nearest}),
		SpillBelow: oneOf(r, 0, 70, 100), MinHealthy: oneOf(r, 0, 0, 3), Warmup: oneOf(r, 0, 30*time.Second),
		LastResort: oneOf(r, "", catalog.ResortUnreachable, catalog.ResortCritical), MaxStale: oneOf(r, 0, 0, 5*time.Second),
	}
	if r.IntN(2) == 0 {
		for n, at := range r.Perm(3)[:2+r.IntN(2)] {
			weight := max(oneOf[float64](r, 0, 1, 10, 90), float64(1-n))
			p.Split = append(p.Split, catalog.Leg{Weight: weight, To: catalog.Target{Datacenter: []string{"", "dc2", "dc3"}[at]}})
		}
	}
	return p
}

// mustAnswer reports whether the name leads to a healthy instance that the agent knows of. It does not use package steer.
func (w *world) mustAnswer() bool {
	known := func(dc string) bool {
		tooOld := w.policy != nil && w.policy.MaxStale > 0 && w.states[dc].Stale && w.states[dc].Age > w.policy.MaxStale
		return w.failures[dc] == nil && !tooOld
	}
	reached := []string{"dc1"}
	if p := w.policy; p != nil && w.failures["dc1"] == nil {
		if len(p.Split) > 0 {
			reached = nil
		}
		for _, leg := range p.Split {
			reached = append(reached, map[string]string{"": "dc1", "dc2": "dc2", "dc3": "dc3"}[leg.To.Datacenter])
		}
		if reached = append(reached, p.Failover...); slices.Contains(reached, catalog.Nearest) {
			reached = datacenters()
		}
	}
	return slices.ContainsFunc(reached, func(dc string) bool { return w.healthy[dc] && known(dc) })
}

// check compares all answers, and returns the kinds of outcome.
func (w *world) check() (kinds []string) {
	const name = "web.service.consul."
	t, got := w.t, w.get("")
	agent := authdns.Agent{Node: w.h.deps.Agent.Node, Locality: w.h.deps.Agent.Locality}
	cfg := dnsserver.DefaultConfig()
	cfg.Addrs = []string{"127.0.0.1:0"} // never opened
	s, err := dnsserver.New(cfg, dnsserver.Deps{
		Source: w.lab, Logger: zap.NewNop(), Agent: agent, Datacenters: roster.Of(datacenters()...),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	explain := func(qtype string) (e *dnsserver.Explanation, shares map[string]float64) {
		if e, err = dnsserver.NewDirect(s).Explain(t.Context(), name, qtype, netip.IPv6Loopback()); err != nil {
			t.Fatal(err)
		}
		shares = map[string]float64{}
		for _, i := range e.Instances {
			if shares[i.Address] = i.Share; i.Reason == "" || (i.Given && w.policy != nil && i.Share == 0) {
				t.Errorf("%s: the explanation has %+v", qtype, i)
			}
		}
		return e, shares
	}
	z := authdns.New(authdns.Options{Settings: cfg.Settings, Agent: agent, Datacenters: roster.Of(datacenters()...), Random: w.rand.Uint64},
		w.lab, rand.Shuffle)
	srv := z.Answer(t.Context(), z.Parse(name), dns.TypeSRV)
	e, explained := explain("SRV")
	survey := w.h.Survey(t.Context(), SurveyRequest{Service: "web", Datacenter: "dc1"})
	surveyed := func(weighted bool) map[string]float64 {
		shares := map[string]float64{}
		for _, s := range survey.Shares(weighted) {
			shares[s.Instance.Service.Address] = s.Share
		}
		return shares
	}
	if (len(survey.Used) == 0) != (len(got.entries) == 0) {
		t.Errorf("the survey uses %d targets, and ?steered has %d instances", len(survey.Used), len(got.entries))
	}
	if len(got.entries) == 0 {
		want := map[string]int{"": dns.RcodeNameError, "503": dns.RcodeServerFailure}[got.text]
		if w.mustAnswer() || srv.Rcode != want || e.Status != dns.RcodeToString[want] || want == 0 {
			t.Errorf("?steered gives %q, DNS %d, explain %s; a healthy instance: %v", got.text, srv.Rcode, e.Status, w.mustAnswer())
		}
		return []string{map[string]string{"": "empty", "503": "unknown"}[got.text]}
	}
	if stale := got.header.Get(StaleHeader) != ""; stale != srv.Stale || stale != e.Stale {
		t.Errorf("stale: ?steered %v, DNS %v, explain %v", stale, srv.Stale, e.Stale)
	}
	shares, weights := map[string]float64{}, map[string]float64{}
	for _, e := range got.entries {
		kinds = append(kinds, e.Level)
		shares[e.Service.Address], weights[e.Service.Address] = e.Share, float64(e.Service.Weights.Passing)
		if e.InMaintenance() || e.Share <= 0 || e.Node.Datacenter != datacenters()[netip.MustParseAddr(e.Node.Address).As4()[3]/100] {
			t.Errorf("?steered has %s in %s with the share %v", e.Node.Name, e.Node.Datacenter, e.Share)
		}
	}
	w.same("the sum of the shares", map[string]float64{"": sum(shares)}, map[string]float64{"": 1}, exactly)
	w.same("the shares of the survey", surveyed(true), shares, exactly)
	if w.policy != nil || w.drained {
		w.same("the shares that are explained for SRV", explained, shares, exactly)
	}
	if w.policy == nil {
		if total := sum(weightsOf(srv)); total > 0 {
			w.same("the SRV weights without a policy", scaled(weightsOf(srv), total), shares, exactly)
		}
		return kinds
	}
	w.same("the SRV weights", weightsOf(srv), weights, exactly)
	_, explained = explain("A")
	if w.policy.Weighted {
		w.same("the shares that are explained for A", explained, shares, exactly)
	}
	w.same("the shares of the survey for A", surveyed(w.policy.Weighted), explained, exactly)
	w.checkFrequency(z, z.Parse(name), explained)
	return kinds
}

// checkFrequency compares the first addresses of the answers to random clients with the shares.
func (w *world) checkFrequency(z *authdns.Zone, name authdns.Name, shares map[string]float64) {
	lookups := harness.Size[float64](200, 2000)
	first := map[string]float64{}
	for range int(lookups) {
		client := netip.AddrFrom4([4]byte{192, byte(w.rand.Uint32()), byte(w.rand.Uint32()), byte(w.rand.Uint32())})
		r := z.AnswerTo(w.t.Context(), name, dns.TypeA, client)
		if len(r.Answer) == 0 {
			w.t.Errorf("an A answer is empty: %+v", r)
			return
		}
		first[r.Answer[0].(*dns.A).A.String()]++
	}
	w.same("the frequencies of A answers", scaled(first, lookups), shares, func(share float64) float64 {
		return 5*math.Sqrt(max(0, share*(1-share))/lookups) + 3*math.Ceil(share)/lookups // five standard deviations
	})
}

func exactly(float64) float64 { return 1e-9 }

func (w *world) same(what string, got, want map[string]float64, tolerance func(want float64) float64) {
	for _, keys := range []map[string]float64{got, want} {
		for key := range keys {
			if !(math.Abs(got[key]-want[key]) <= tolerance(want[key])) {
				w.t.Errorf("%s: got %v, want %v", what, got, want)
				return
			}
		}
	}
}

// weightsOf returns the weights of an SRV reply by the addresses of their targets.
func weightsOf(r authdns.Reply) map[string]float64 {
	addresses, out := map[string]string{}, map[string]float64{}
	for _, rr := range r.Extra {
		if a, ok := rr.(*dns.A); ok {
			addresses[a.Hdr.Name] = fmt.Sprint(a.A)
		}
	}
	for _, rr := range r.Answer {
		out[addresses[rr.(*dns.SRV).Target]] = float64(rr.(*dns.SRV).Weight)
	}
	return out
}

func sum(values map[string]float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}

func scaled(values map[string]float64, total float64) map[string]float64 {
	for key := range values {
		values[key] /= total
	}
	return values
}
