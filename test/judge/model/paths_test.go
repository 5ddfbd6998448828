package model

import (
	"testing"
)

// sees adds the client's view of dc2, which is stale between two times. The calls must be in the order of time.
func (s *story) sees(from, to float64) {
	s.Views = append(s.Views, View{At: second(from), Agent: client, Stale: [Datacenters]bool{dc2: true}}, View{At: second(to), Agent: client})
}

// delays holds up a connection of the server of dc1 between two times. With loading, that server has no full copy of dc2 meanwhile.
func (s *story) delays(from, to float64, loading bool) {
	s.Views = append(s.Views, View{At: second(from), Agent: s1, Delayed: true, Uncopied: [Datacenters]bool{dc2: loading}}, View{At: second(to)})
}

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
		s.sees(30, 60)
		s.says(30+x, remote, in2).Stale = true
	}
	// shortSpells has three stale answers in a row, which belong to one spell only if x is 0.
	shortSpells := func(s *story, x float64) {
		step := s.Uplinks[dc2].Spell.Seconds() * 0.6
		if x == 0 {
			s.sees(30, 60)
		}
		for _, at := range []float64{30, 30 + step, 30 + 2*step} {
			if x > 0 {
				s.sees(at, at+x)
			}
			s.says(at, remote, in2).Stale = true
		}
	}
	markedFor := func(s *story, x float64) { // the view is current
		for at := 0.0; at <= x; at += RepeatPause.Seconds() {
			s.says(30+at, remote, in2).Stale = true
		}
	}
	staleAfterCut := func(s *story, x float64) {
		s.cut(10, s2)
		s.cut(30)
		s.sees(12, 60)
		s.says(30+x, remote, in2).Stale = true
	}
	// lostAfterSetback ends a connection that the names may use at 100 s. The view is then stale for some time.
	lostAfterSetback := func(s *story, stale, asked float64) {
		s.says(99, failover, in2)
		s.cut(100)
		s.last().Machines[s3].Calls &^= 1 << s2
		s.sees(102, 102+stale)
		s.says(asked, failover, in3)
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
		{"far: a stale spell", FarUplink(), R3, 15, 15.1, staleFor},
		{"far: short spells", FarUplink(), R3, 1, 0, shortSpells},
		{"narrow: short spells", NarrowUplink(), R3, 1, 0, shortSpells},
		{"far: a marked name in a current view", FarUplink(), R3, 15, 15.5, markedFor},
		{"narrow: a marked name in a current view", NarrowUplink(), R3, 5, 5.5, markedFor},
		{"far: three stale results of a query", FarUplink(), R3, 8, 1, func(s *story, x float64) { // x is the pause between the lookups
			query := &Name{Text: "query", Query: true, Targets: remote.Targets}
			for at := 0.0; at <= 16; at += x {
				s.says(30+at, query, in2).Stale = true
			}
		}},
		{"far: an old answer without the mark in a spell", FarUplink(), R3, 2.6, 2.7, func(s *story, x float64) {
			s.sees(30, 40)
			oldAnswer(s, x)
		}},
		{"far: a stale answer from before the spell", FarUplink(), R1, 37.4, 37.3, func(s *story, x float64) {
			s.has(10, dc2, "web")
			s.has(x, dc2, "web", 1)
			s.sees(40, 60)
			s.says(50, remote).Stale = true
		}},
		{"far: lost after a change of server", FarUplink(), R2, 5, 4.5, func(s *story, x float64) { lostAfterSetback(s, x, 110) }},
		{"far: lost for too long", FarUplink(), R2, 119, 119.1, func(s *story, x float64) { lostAfterSetback(s, 6, x) }},
		{"only a lossy path permits that", FarUplink(), R2, 1, 0, func(s *story, x float64) {
			s.Uplinks[dc2].Lossy = x > 0
			lostAfterSetback(s, 5, 110)
		}},
		{"narrow: lost until the missed changes have arrived", NarrowUplink(), R2, 79, 79.1, func(s *story, x float64) {
			s.cut(40, s2)
			s.cut(60)
			s.sees(42, 68)
			s.says(x, failover, in3)
		}},
		{"narrow: a stale spell", NarrowUplink(), R3, 5, 5.1, staleFor},
		{"far: stale after a cut", FarUplink(), R3, 15, 16, staleAfterCut},
		{"narrow: stale after a cut", NarrowUplink(), R3, 5, 6, staleAfterCut},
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

// TestLossyTally checks that the share of stale answers on a lossy path is left to the caller, without the repeated answers.
func TestLossyTally(t *testing.T) {
	remote := &Name{Text: "remote", Targets: []Target{{DC: dc2, Service: "web"}}}
	s := newStory()
	s.Uplinks[dc2] = FarUplink()
	for i := range 1000 {
		a := s.says(30+float64(i), remote, ip(dc2, 1))
		a.Stale, a.Repeated = i%5 < 2, i%5 == 1
	}
	if v, want := Judge(&s.Record), (Tally{Answers: 800, Stale: 200}); len(v.Violations) > 0 || v.Lossy != want {
		t.Errorf("got the violations %v and the tally %+v, want none and %+v", v.Violations, v.Lossy, want)
	}
}
