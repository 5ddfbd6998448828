package steer_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/steer"
)

func noon() time.Time { return time.Unix(1_000_000, 0) }

// targetOf reads zones such as "a:++-d b:+". Each character is an instance: "+" is healthy, "-" fails, "u" is unreachable,
// "m" is in maintenance, "d" is healthy and drained, and a digit is the weight of a healthy one. The word "lost" marks
// the datacenter.
func targetOf(datacenter, text string) steer.Target {
	t := steer.Target{Datacenter: datacenter, Service: "web"}
	t.Drains = []*catalog.Drain{{NodeMeta: map[string]string{"kind": "d"}, Until: noon().Add(time.Hour)}}
	for _, word := range strings.Fields(text) {
		if word == "lost" {
			t.Lost, t.State, t.Age = true, steer.Stale, 10*time.Second
			continue
		}
		zone, kinds, _ := strings.Cut(word, ":")
		for n, kind := range kinds {
			i := &catalog.Instance{
				Node: &catalog.Node{
					Name: fmt.Sprint(zone, n), Meta: map[string]string{"kind": string(kind)},
					Locality: &catalog.Locality{Region: datacenter, Zone: zone},
				},
				Service: &catalog.Service{ID: "web"},
			}
			if id := map[rune]string{'-': "http", 'u': catalog.SerfHealth, 'm': catalog.NodeMaintenance}[kind]; id != "" {
				i.Checks = []*catalog.Check{{CheckID: id, Status: catalog.Critical}}
			}
			if kind >= '0' && kind <= '9' {
				i.Service.Weights = catalog.Weights{Passing: int(kind - '0'), Warning: 1}
			}
			t.Add(i, steer.HealthOf(i, false))
		}
	}
	return t
}

// legsOf reads legs such as "90 dc1=a:++ > dc3=a:+ | 10 dc2=a:+". Failover targets follow after ">".
func legsOf(text string) (legs []steer.Leg) {
	for part := range strings.SplitSeq(text, "|") {
		weight, rest, _ := strings.Cut(strings.TrimSpace(part), " ")
		var targets []steer.Target
		for t := range strings.SplitSeq(rest, ">") {
			dc, zones, _ := strings.Cut(strings.TrimSpace(t), "=")
			targets = append(targets, targetOf(dc, zones))
		}
		l := steer.Leg{First: targets[0], Further: lookups(targets[1:], nil)}
		_, _ = fmt.Sscan(weight, &l.Weight)
		legs = append(legs, l)
	}
	return legs
}

func policyOf(p catalog.Policy) steer.Policy {
	client := steer.Client{Datacenter: "dc1", Node: "a0", Locality: catalog.Locality{Region: "dc1", Zone: "a"}}
	return steer.Policy{Traffic: &p, Client: client, Now: noon()}
}

// percents prints the shares of the zones, or of the nodes.
func percents(c steer.Choice, nodes bool) string {
	var order []string
	sums := map[string]float64{}
	for _, s := range c.Shares(true) {
		name := s.Target.Datacenter + "/" + s.Instance.Locality().Zone
		if nodes {
			name = s.Instance.Node.Name
		}
		if sums[name] == 0 {
			order = append(order, name)
		}
		sums[name] += s.Share
	}
	for i, name := range order {
		order[i] = fmt.Sprintf("%s=%.0f", name, 100*sums[name])
	}
	if c.Err != nil {
		return "unknown"
	}
	return strings.Join(order, " ")
}

func TestLevels(t *testing.T) {
	type policy = catalog.Policy
	spill, two := policy{Prefer: "zone", SpillBelow: 70}, policy{Prefer: "zone", MinHealthy: 2}
	for _, tt := range []struct {
		policy     policy
		legs, want string
	}{
		{spill, "1 dc1=a:++++++++++ b:++", "dc1/a=100"},
		{spill, "1 dc1=a:+++++++--- b:++", "dc1/a=100"},
		{spill, "1 dc1=a:+++++----- b:++", "dc1/a=71 dc1/b=29"},
		{spill, "1 dc1=a:++-------- b:++", "dc1/a=29 dc1/b=71"},
		{spill, "1 dc1=a:---------- b:++", "dc1/b=100"},
		{spill, "1 dc1=a:++ddddmmmm b:++", "dc1/a=100"},
		{spill, "1 dc1=a:+++++----- b:+- > dc2=a:+", "dc1/a=71 dc1/b=20 dc2/a=8"},
		{spill, "1 dc1=a:+++++----- b:+-", "dc1/a=78 dc1/b=22"}, // nothing takes the rest
		{spill, "1 dc1=a:+- > dc2=lost a:+", "dc1/a=100"},
		{two, "1 dc1=a:+- b:++", "dc1/a=50 dc1/b=50"},
		{two, "1 dc1=a:+m b:++", "dc1/a=50 dc1/b=50"},
		{two, "1 dc1=a:+ b:++", "dc1/a=100"},
		{policy{Prefer: "zone"}, "1 dc1=a:+--- b:++", "dc1/a=100"},
		{policy{Prefer: "region"}, "1 dc1=a:+ b:+++", "dc1/a=25 dc1/b=75"},
		{policy{Prefer: "zone"}, "1 dc2=a:+ b:+", "dc2/a=50 dc2/b=50"}, // that zone a is in another region

		{policy{}, "90 dc1=a:+++ | 10 dc2=a:+", "dc1/a=90 dc2/a=10"},
		{policy{}, "80 dc1=a:- > dc4=a:+ | 15 dc2=a:+ | 5 dc3=a:+", "dc2/a=75 dc3/a=25"},
		{policy{}, "90 dc1=a:+ | 10 dc2=lost a:+ > dc3=a:+", "dc1/a=100"},
		{policy{}, "90 dc1=a:+ | 10 dc2=a:d", "dc1/a=100"},
		{policy{}, "90 dc1=a:- > dc3=a:+ | 10 dc2=a:- > dc4=a:+", "dc3/a=90 dc4/a=10"},
		{policy{}, "1 dc1=a:+ | 0 dc2=a:+", "dc1/a=100"},
		{policy{}, "1 dc1=a:- | 0 dc2=a:+", "dc2/a=100"},

		{policy{}, "1 dc1=a:d > dc2=a:+", "dc2/a=100"},
		{policy{LastResort: "critical"}, "1 dc1=a:- b:d > dc2=lost a:+", "dc1/b=100"},
		{policy{LastResort: "critical"}, "1 dc1=a:- > dc2=lost a:+", "dc2/a=100"},
		{policy{}, "1 dc1=a:- > dc2=lost a:d", "dc2/a=100"},
		{policy{LastResort: "critical"}, "1 dc1=a:- b:u c:m", "dc1/a=50 dc1/b=50"},
		{policy{LastResort: "unreachable"}, "1 dc1=a:- b:u c:m", "dc1/b=100"},
		{policy{LastResort: "critical"}, "1 dc1=a:m", ""},
		{policy{LastResort: "critical"}, "1 dc1=a:m > dc2=lost a:-", "dc2/a=100"},
		{policy{LastResort: "critical"}, "1 dc2=lost a:- > dc3=a:-", "dc3/a=100"},
		{policy{LastResort: "unreachable"}, "1 dc2=lost a:u > dc3=a:-", "dc2/a=100"},
		{policy{}, "1 dc1=a:u", ""},
		{policy{MaxStale: 5 * time.Second}, "1 dc1=a:- > dc2=lost a:+", "unknown"},
		{policy{MaxStale: 15 * time.Second}, "1 dc1=a:- > dc2=lost a:+", "dc2/a=100"},
	} {
		if got := percents(steer.Split(t.Context(), policyOf(tt.policy), legsOf(tt.legs)), false); got != tt.want {
			t.Errorf("%s with %+v: %s, want %s", tt.legs, tt.policy, got, tt.want)
		}
	}
}

func TestSharesWithinALevel(t *testing.T) {
	for _, tt := range []struct{ prefer, legs, want string }{
		{"", "1 dc1=a:91", "a0=90 a1=10"},
		{"", "1 dc1=a:10", "a0=100"},
		{"", "1 dc1=a:00", "a0=50 a1=50"},
		{"node", "1 dc1=a:19", "a0=100"},
		{"node", "1 dc1=a:-+ b:+", "a1=100"},
	} {
		c := steer.Split(t.Context(), policyOf(catalog.Policy{Prefer: catalog.Nearness(tt.prefer)}), legsOf(tt.legs))
		if got := percents(c, true); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.legs, got, tt.want)
		}
	}
	if got := steer.Weights([]steer.Share{{Share: 0.9}, {Share: 0.1}, {Share: 1e-9}}); !slices.Equal(got, []int{65535, 7282, 1}) {
		t.Errorf("weights %v", got)
	}
}

func TestWarmup(t *testing.T) {
	for since, want := range map[time.Duration]string{
		0: "a0=97 a1=3", 14 * time.Second: "a0=67 a1=33", 29 * time.Second: "a0=50 a1=50",
		-5 * time.Second: "a0=98 a1=2", -time.Hour: "a0=50 a1=50", // the leader's clock is ahead
	} {
		target := targetOf("dc1", "a:++")
		target.Drains, target.Instances[1].HealthySince = nil, noon().Add(-since).UnixMilli()
		c := steer.Choose(policyOf(catalog.Policy{Warmup: 30 * time.Second}), []steer.Target{target})
		if got := percents(c, true); got != want || c.Until.Equal(noon().Add(time.Second)) == (want == "a0=50 a1=50") {
			t.Errorf("healthy for %v: %s until %v, want %s", since, got, c.Until, want)
		}
	}
}

// randomName returns a policy and legs for legsOf.
func randomName(r *rand.Rand) (catalog.Policy, string) {
	one := func(of ...string) string { return of[r.IntN(len(of))] }
	p := catalog.Policy{
		Weighted: r.IntN(2) == 0, Sticky: r.IntN(3) == 0, Answers: r.IntN(4), SpillBelow: r.IntN(3) * 45, MinHealthy: r.IntN(4),
		Prefer: catalog.Nearness(one("", "node", "zone", "region")), LastResort: catalog.LastResort(one("", "", "unreachable", "critical")),
		LastResortBelow: r.IntN(3) * 50,
	}
	var legs []string
	for l := range 1 + r.IntN(3) {
		var targets []string
		for n := range 1 + r.IntN(3) {
			text := fmt.Sprintf("dc%d=%s", 1+3*l+n, one("", "", "", "lost "))
			for _, zone := range []string{"a", "b"} {
				text += " " + zone + ":"
				for range r.IntN(4) {
					text += one("+", "+", "0", "7", "-", "-", "-", "u", "m", "d")
				}
			}
			targets = append(targets, text)
		}
		legs = append(legs, one("0", "1", "9", "33.3")+" "+strings.Join(targets, " > "))
	}
	return p, strings.Join(legs, " | ")
}

// TestShareProperties checks for random names that the shares add up to 1, that a healthy instance is never withheld, that
// no worse instance answers beside a better one, and that Split, which stops early, agrees with Choose.
func TestShareProperties(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 5000 {
		p, text := randomName(r)
		legs := legsOf(text)
		c := steer.Split(t.Context(), policyOf(p), legs)
		var all []steer.Target
		for n, l := range legs {
			l.First.Leg, l.First.Weight = n, l.Weight
			all = append(all, l.First)
			for _, look := range l.Further {
				all = append(all, look(t.Context()))
				all[len(all)-1].Leg = n
			}
		}
		if got, want := percents(c, false), percents(steer.Choose(policyOf(p), all), false); got != want {
			t.Fatalf("%s with %+v: Split gives %s, Choose %s", text, p, got, want)
		}
		live := slices.ContainsFunc(all, func(t steer.Target) bool { return len(t.Instances) > 0 && !t.Lost })
		total, excluded := 0.0, "-ud"
		if c.Resort == steer.ResortBelow && p.LastResortBelow > 0 {
			excluded = "d"
			if !slices.ContainsFunc(c.Levels, func(l steer.Level) bool { return l.Share > 0 && l.Healthy > 0 }) {
				t.Fatalf("%s with %+v: no healthy instance is left", text, p)
			}
		}
		for _, s := range c.Shares(p.Weighted) {
			total += s.Share
			kind := s.Instance.Node.Meta["kind"]
			if !(s.Share > 0) || kind == "m" || (live && (s.Target.Lost || strings.Contains(excluded, kind))) || (kind == "-" && p.LastResort != "critical") {
				t.Fatalf("%s with %+v: %s of %s has the share %v", text, p, s.Instance.Node.Name, s.Target.Datacenter, s.Share)
			}
		}
		if (total > 0 || strings.ContainsAny(strings.Join(kindsOf(text), ""), "+07d")) && math.Abs(total-1) > 1e-9 {
			t.Fatalf("%s with %+v: the shares add up to %v", text, p, total)
		}
	}
}

// kindsOf returns the characters of the instances in a text for legsOf.
func kindsOf(text string) (out []string) {
	for _, word := range strings.Fields(text) {
		if _, kinds, ok := strings.Cut(word, ":"); ok {
			out = append(out, kinds)
		}
	}
	return out
}

// TestWeightsIgnoreNoise checks a tenth of MaxWeight, which lies exactly between two weights.
func TestWeightsIgnoreNoise(t *testing.T) {
	for _, tenth := range []float64{0.1 - 1e-16, 0.1, 0.1 + 1e-16} {
		if got := steer.Weights([]steer.Share{{Share: 1}, {Share: tenth}}); got[1] != 6554 {
			t.Errorf("%v has the weight %d", tenth, got[1])
		}
	}
}
