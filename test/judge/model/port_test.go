package model

import (
	"net/netip"
	"testing"
)

// TestPort has stories whose last answer is right with one argument, and wrong with the other.
func TestPort(t *testing.T) {
	local, remote := []Target{{DC: dc1, Service: "web"}}, []Target{{DC: dc2, Service: "web"}}
	for name, p := range map[string]pair{
		"a name stays listed": {31, 33, func(s *story, x float64) {
			s.has(30, dc2, "web")
			s.says(x, &Name{Route: ServicesRoute, Targets: remote}).Listed = true
		}},
		"a plain name has another weight": {1, 65535, func(s *story, x float64) {
			s.says(30, &Name{Route: HealthRoute, Targets: remote}, ip(dc2, 1)).Weights = map[netip.Addr]int{ip(dc2, 1): int(x)}
		}},
		"a local token fails over": {float64(dc1), float64(dc2), func(s *story, x float64) {
			s.has(0, dc1, "web", 1)
			s.says(30, &Name{Route: HealthRoute, LocalToken: true, Targets: local}, ip(Datacenter(x), 1))
		}},
	} {
		right, wrong := newStory(), newStory()
		p.tell(right, p.inside)
		p.tell(wrong, p.outside)
		if found := Judge(&right.Record).Violations; len(found) > 0 {
			t.Errorf("%s, with %v: got %v, want no violation", name, p.inside, found)
		}
		if found := Judge(&wrong.Record).Violations; len(found) != 1 {
			t.Errorf("%s, with %v: got %v, want one violation", name, p.outside, found)
		}
	}
}

func TestPortWeights(t *testing.T) {
	a, b := ip(dc1, 1), ip(dc1, 2)
	o := outcome{pools: []pool{{members: []Member{{Addr: a, Weight: 6}, {Addr: b, Weight: 2}}}}}
	for _, tt := range []struct {
		share float64 // of a
		a, b  int
		want  bool
	}{
		{0.75, 6, 2, true}, {0.75, 3, 1, false}, {0.5, 1, 1, true}, {0.5, 6, 2, false},
		{0.9, 9, 1, true}, {0.9, 8, 1, false}, {0.9, 65535, 7282, false}, {0.999, 999, 1, true}, {0.999, 256, 1, false},
	} {
		got := o.permitsPortWeights(map[netip.Addr]int{a: tt.a, b: tt.b}, map[netip.Addr]float64{a: tt.share, b: 1 - tt.share})
		if got != tt.want {
			t.Errorf("permitsPortWeights(%d:%d, %v) = %t, want %t", tt.a, tt.b, tt.share, got, tt.want)
		}
	}
}
