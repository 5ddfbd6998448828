package model

import "testing"

// TestPort has stories whose last answer is right with one argument, and wrong with the other.
func TestPort(t *testing.T) {
	local, remote := []Target{{DC: dc1, Service: "web"}}, []Target{{DC: dc2, Service: "web"}}
	for name, p := range map[string]pair{
		"a name stays listed": {31, 33, func(s *story, x float64) {
			s.has(30, dc2, "web")
			s.says(x, &Name{Route: ServicesRoute, Targets: remote}).Listed = true
		}},
		"a list is stale because of another name": {32, 90, func(s *story, x float64) {
			s.cut(20, s3)
			s.cut(30)
			s.says(x, &Name{Route: StateRoute, Targets: remote}, ip(dc2, 1)).Stale = true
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
