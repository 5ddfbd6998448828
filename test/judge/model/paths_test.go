package model

import (
	"testing"
)

// TestUplinks has pairs of stories on both sides of each limit for a far or a narrow dc2.
func TestUplinks(t *testing.T) {
	remote := &Name{Text: "remote", Targets: []Target{{DC: dc2, Service: "web"}}}
	near := &Name{Text: "near", Targets: []Target{{DC: dc3, Service: "web"}}}
	failover := &Name{Text: "failover", Targets: []Target{remote.Targets[0], near.Targets[0]}}
	in2, in3 := ip(dc2, 1), ip(dc3, 1)
	oldAnswer := func(s *story, x float64) {
		s.has(30, dc2, "web", 2)
		s.says(30+x, remote, in2)
	}
	oldSteered := func(s *story, x float64) {
		name := Name{Text: "steered", Mode: Steered, Spelled: true, Targets: remote.Targets}
		s.steers(1, dc2, "a+ a-", nil)
		s.steers(30, dc2, "a- a+", nil)
		s.answers(29, name, "21")
		s.answers(30+x, name, "21 stale")
	}
	staleFor := func(s *story, x float64) {
		for _, at := range []float64{30, 32, 30 + x} {
			s.says(at, remote, in2).Stale = true
		}
	}
	staleAfterCut := func(s *story, x float64) {
		s.cut(10, s2)
		s.cut(30)
		for _, at := range []float64{x, x + 3, x + 6} {
			s.says(30+at, remote, in2).Stale = true
		}
	}
	oneStaleIn := func(s *story, x float64) {
		for i := range 60 * int(x) {
			s.says(30+float64(i), remote, in2).Stale = (i+1)%int(x) == 0
		}
	}
	for _, c := range []struct {
		name         string
		uplink       Uplink
		rule         Rule
		right, wrong float64 // arguments of tell
		tell         func(s *story, x float64)
	}{
		{"far: an old answer", FarUplink(), R3, 2.6, 2.7, oldAnswer},
		{"narrow: an old answer", NarrowUplink(), R3, 2.2, 2.4, oldAnswer},
		{"narrow: an old stale answer for a steered name", NarrowUplink(), Shares, 7.2, 7.4, oldSteered},
		{"far: a stale spell", FarUplink(), R3, 5, 5.1, staleFor},
		{"narrow: a stale spell", NarrowUplink(), R3, 5, 5.1, staleFor},
		{"far: stale after a cut", FarUplink(), R3, 15, 16, staleAfterCut},
		{"narrow: stale after a cut", NarrowUplink(), R3, 5, 6, staleAfterCut},
		{"far: the stale share", FarUplink(), G18, 21, 19, oneStaleIn},
		{"narrow: the stale share", NarrowUplink(), G18, 10, 9, oneStaleIn},
		{"a near datacenter is stale", FarUplink(), R3, 0, 1, func(s *story, x float64) { s.says(30, near, in3).Stale = x > 0 }},
		{"a healthy datacenter is lost", FarUplink(), R2, 0, 1, func(s *story, x float64) {
			a := s.says(60, failover, in2)
			if a.Stale = true; x > 0 {
				s.says(61, failover, in3).Stale = true
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			right, wrong := newStory(), newStory()
			right.Uplinks[dc2], wrong.Uplinks[dc2] = c.uplink, c.uplink
			c.tell(right, c.right)
			c.tell(wrong, c.wrong)
			if found := Judge(&right.Record).Violations; len(found) > 0 {
				t.Errorf("with %v: %v", c.right, found)
			}
			if found := Judge(&wrong.Record).Violations; len(found) != 1 || found[0].Rule != c.rule {
				t.Errorf("with %v: %v, want one violation of %s", c.wrong, found, c.rule)
			}
		})
	}
}
