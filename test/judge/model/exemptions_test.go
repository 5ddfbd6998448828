package model

import (
	"net/netip"
	"testing"
	"time"
)

// pair is a story that is inside an exemption with one argument, and just outside it with the other.
type pair struct {
	inside, outside float64
	tell            func(s *story, x float64)
}

func exemptionPairs() map[Exemption][]pair {
	targets := []Target{{DC: dc1, Service: "web"}, {DC: dc2, Service: "web"}, {DC: dc3, Service: "web"}}
	local, remote := &Name{Text: "local", Targets: targets[:1]}, &Name{Text: "remote", Targets: targets[1:2]}
	failover, nearest := &Name{Text: "failover", Targets: targets}, &Name{Text: "any", Mode: Nearest, Targets: targets}
	nowhere, app := &Name{Text: "dc9"}, &Name{Text: "app", Targets: []Target{{DC: dc1, Service: PresenceService}}}
	steered := Name{Text: "web.dc2", Mode: Steered, Spelled: true, Targets: targets[1:2]}
	onPort := func(r Route) *Name { return &Name{Text: "port", Route: r, Targets: targets[1:2]} }
	health, state, services := onPort(HealthRoute), onPort(StateRoute), onPort(ServicesRoute)
	in2, in3 := ip(dc2, 1), ip(dc3, 1)
	// staleAfter changes the scene at 30 s, and gives a stale answer at x.
	staleAfter := func(change func(*Scene)) func(*story, float64) {
		return func(s *story, x float64) {
			s.cut(30)
			change(s.last())
			s.says(x, remote, in2).Stale = true
		}
	}
	// deadClient lets the client agent die at 30 s, and stay in the catalog.
	deadClient := func(s *story) *Machine {
		s.has(0, dc1, PresenceService, 101, 102)
		s.cut(30, client)
		s.last().Machines[client].Up = false
		return &s.last().Machines[client]
	}
	// oldSecret adds a scene in which the client agent, which knows the remote name, still has a replaced secret.
	oldSecret := func(s *story, at float64, valid bool, isolated ...int) {
		if len(s.Answers) == 0 {
			s.says(20, remote, in2)
		}
		s.cut(at, isolated...)
		m := &s.last().Machines[client]
		m.OldSecret, m.Accepted = true, [Datacenters]bool{valid, valid, valid}
	}
	// returnsAt elects a leader at 40 s without the client agent, whose expired instance returns and is answered.
	returnsAt := func(s *story, returned, answered float64) {
		s.Reports = map[netip.Addr][]time.Duration{ip(dc1, 1): {second(20)}}
		s.Agents[client].Checked = ip(dc1, 1)
		s.cut(30, client)
		s.last().Machines[s1].Leads = false
		s.cut(40, client)
		s.has(returned, dc1, "web", 1)
		s.says(answered, local, ip(dc1, 1)).Agent = s1
	}
	// misses lets a lookup of the remote name fail while an agent opens a connection.
	misses := func(s *story, at float64, dialer int) {
		s.Dials = append(s.Dials, Dial{dialer, second(at)})
		s.says(at, remote).Failed = true
	}
	// lags lets a lookup in the far dc2 fail.
	lags := func(s *story, at float64, stale bool) {
		s.Uplinks[dc2] = FarUplink()
		a := s.says(at, remote)
		a.Failed, a.Lagging[dc2] = true, stale
	}
	// catchesUp cuts the narrow dc2 off until 60 s, and then fills the line.
	catchesUp := func(s *story, cut, full, asked float64) {
		s.Uplinks[dc2] = NarrowUplink()
		s.cut(cut, s2)
		s.cut(60)
		s.sees(cut+2, 90)
		s.delays(60, full, false)
		s.says(asked, remote, in2).Stale = true
	}
	// held lets dc1 hold dc2 from 30 s on.
	held := func(s *story) {
		s.says(20, failover, in2)
		s.cut(30, s3)
		s.last().Machines[s1].Holds.Add(s2)
	}
	limited := func(s *story, seconds Seconds) {
		s.steers(0, dc2, "a+", &Policy{MaxStale: &seconds})
		s.answers(40, steered, "21")
	}
	return map[Exemption][]pair{
		AllDatacenters: {{0.5, 0.51, func(s *story, x float64) {
			s.says(30, &Name{Text: "all", Mode: Union, Targets: targets[:1]}).Done += second(x)
		}}},
		AnnouncedRestart: {{48, 49, func(s *story, x float64) {
			deadClient(s).Awaited = true
			s.says(x, app, ip(dc1, 101), ip(dc1, 102)).Agent = s1
		}}},
		Astray: {{105, 106, func(s *story, x float64) {
			s.Scenes[0].Machines[client].Astray = true
			s.cut(100)
			s.says(x, local).Stale = true
		}}},
		AwaitedRestore: {{3635, 3636, staleAfter(func(s *Scene) { s.Rebuilding[dc2] = true })}},
		DatacenterGone: {{75, 76, func(s *story, x float64) {
			s.leave(40)
			s.says(x, remote)
		}}},
		EmptiedName: {{59, 61, func(s *story, x float64) {
			s.says(20, remote, in2)
			s.cut(30, s2)
			s.has(x, dc2, "web")
			s.says(60, remote).Failed = true
		}}},
		ExecutionByLeader: {{45, 46, func(s *story, x float64) {
			s.cut(30)
			s.last().Machines[s1].Leads = false
			s.cut(40)
			s.says(x, &Name{Text: "execute", HTTP: true, Targets: targets[1:2]}).Failed = true
		}}},
		UncopiedName: {{1, 0, func(s *story, x float64) { // the copy loads over a busy line
			s.Uplinks[dc2] = NarrowUplink()
			s.delays(29, 31, x > 0)
			s.says(30, remote).Failed = true
		}}, {1, 0, func(s *story, x float64) { // the line is idle
			s.Uplinks[dc2] = NarrowUplink()
			s.delays(29, 31, true)
			s.Views[0].Delayed = x > 0
			s.says(30, remote).Failed = true
		}}, {s3, s1, func(s *story, x float64) { // the server follows the name
			s.Uplinks[dc2] = NarrowUplink()
			s.says(20, remote, in2).Agent = int(x)
			s.delays(29, 31, true)
			s.says(30, remote).Failed = true
		}}, {28, 20, func(s *story, x float64) { // the name is newer than the copy
			s.Uplinks[dc2] = FarUplink()
			s.has(10, dc2, "web")
			s.has(x, dc2, "web", 1)
			s.says(30, remote).Failed = true
		}}, {28, 20, func(s *story, x float64) { // so it is on the steered port
			s.Uplinks[dc2] = FarUplink()
			s.has(10, dc2, "web")
			s.has(x, dc2, "web", 1)
			s.says(30, health).Failed = true
		}}, {29, 31, func(s *story, x float64) { // an execution over HTTP asks the failover target for a name that the copy lacks
			s.Uplinks[dc2] = FarUplink()
			s.has(10, dc2, "web")
			s.delays(x, 32, false)
			s.says(30, &Name{Text: "execute", HTTP: true, Query: true, Targets: targets[:2]}).Failed = true
		}}, {40, 10, func(s *story, x float64) { // an earlier target has instances
			s.Uplinks[dc2] = FarUplink()
			s.has(x, dc1, "web", 1)
			s.delays(29, 31, true)
			s.says(30, failover).Failed = true
		}}},
		DelayedFetch: {{30.5, 29.9, func(s *story, x float64) {
			s.Uplinks[dc2] = FarUplink()
			s.delays(29, x, true)
			s.Views[len(s.Views)-1] = View{At: second(x), Agent: s1, Uncopied: [Datacenters]bool{dc2: true}} // the copy goes on loading
			s.says(30, remote).Failed = true
			s.says(32, remote).Failed = true
		}}, {45, 45.1, func(s *story, x float64) {
			s.Uplinks[dc2] = FarUplink()
			s.delays(29, 60, true)
			for _, at := range []float64{30, 32, x} {
				s.says(at, remote).Failed = true
			}
		}}},
		MissedChanges: {{68.3, 68.4, func(s *story, x float64) { catchesUp(s, 40, 63, x) }}, {71.3, 71.4, func(s *story, x float64) {
			catchesUp(s, 54, 80, x) // the line is full for longer than the outage was
		}}},
		StaleAbsence: {{45, 45.1, func(s *story, x float64) {
			s.has(10, dc2, "web")
			s.sees(30, 60)
			lags(s, x, true)
		}}, {1, 0, func(s *story, x float64) {
			s.has(10, dc2, "web")
			lags(s, 30, x > 0)
		}}, {27.6, 27.7, func(s *story, x float64) { // the agent has heard of an instance
			s.has(10, dc2, "web")
			s.has(20, dc2, "web", 1)
			lags(s, x, true)
		}}},
		FirstLookup: {{31.9, 32, func(s *story, x float64) {
			misses(s, 30, s1)
			misses(s, x, s1)
		}}, {s1, s3, func(s *story, x float64) {
			misses(s, 30, int(x))
		}}, {29.5, 29.4, func(s *story, x float64) {
			misses(s, 30, client)
			s.Dials[0].At = second(x)
		}}, {320, 319, func(s *story, x float64) { // the agent still follows the name
			s.says(20, remote, in2)
			s.has(30, dc2, "web")
			misses(s, x, client)
		}}},
		ForwardedAddress: {{40, 20, func(s *story, x float64) {
			s.cut(30, client)
			s.says(x, s.hasNode(0, 1))
		}}, {0, 1, func(s *story, x float64) {
			reverse := s.hasNode(0, 1)
			if x > 0 {
				s.says(20, reverse, ip(dc1, 1))
			}
			s.cut(30, client)
			s.says(40, reverse)
		}}},
		SecretUnreplicated: {{65, 66, func(s *story, x float64) {
			s.cut(30)
			s.last().Machines[s1].Unreplicated[dc2] = true
			s.cut(60)
			s.says(x, remote, in2).Stale = true
		}}},
		StrandedServers: {{65, 66, func(s *story, x float64) {
			s.cut(30)
			s.last().Machines[s1].Stranded, s.last().Machines[s2].Stranded = true, true
			s.cut(60)
			s.says(x, remote, in2).Stale = true
		}}},
		HeldSite: {{65, 66, func(s *story, x float64) {
			held(s)
			s.cut(60)
			s.says(x, remote, in2).Stale = true
		}}, {35, 50, func(s *story, x float64) { // a failover must leave the site
			held(s)
			s.cut(30)
			s.last().Machines[s1].Holds.Add(s2)
			s.last().Machines[s3].Holds.Add(s2)
			s.says(x, failover, in2).Stale = true
		}}},
		FrozenMachine: {{47, 48, func(s *story, x float64) {
			m := deadClient(s)
			m.Up, m.Frozen = true, true
			s.says(x, app, ip(dc1, 101), ip(dc1, 102)).Agent = s1
		}}},
		LateCommit: {
			{48, 49, func(s *story, x float64) { returnsAt(s, 40, x) }},
			{40, 41, func(s *story, x float64) { returnsAt(s, x, 42) }},
			{1, 2, func(s *story, x float64) { // the silent agent has the instance x
				returnsAt(s, 40, 42)
				s.Agents[client].Checked = ip(dc1, byte(x))
			}},
		},
		LaterState: {{56, 54, func(s *story, x float64) {
			limited(s, 5)
			s.cut(50, client)
			s.cut(x, s2)
			s.answers(60, steered, "21 stale")
		}}},
		Leaving: {
			{65, 66, staleAfter(func(s *Scene) { s.Machines[s2].Departing = true })},
			{72, 73, func(s *story, x float64) {
				s.has(0, dc1, PresenceService, 101)
				s.cut(30)
				s.Scenes[0].Machines[client].Gossips, s.Scenes[0].Machines[client].Calls = 0, 0
				s.last().Machines[client].Departing = true
				s.says(x, app, ip(dc1, 101)).Agent = s1
			}},
		},
		MovedServer: {{65, 66, staleAfter(func(s *Scene) { s.Machines[s2].Entering = true })}},
		NameTaken:   {{95, 96, staleAfter(func(s *Scene) { s.Machines[s2].Replaced = true })}},
		NewDisk: {{1, 0, func(s *story, x float64) {
			s.says(20, remote, in2)
			s.restart(30, client, int(x), client)
			s.says(40, remote).Failed = true
		}}},
		NewOrder: {{27, 28, func(s *story, x float64) {
			s.says(21, nearest, in2).Agent = s1
			s.says(25, nearest, in3).Agent = s1
			s.says(x, nearest, in3).Agent = s1
			s.says(x, nearest, in2)
		}}},
		NewServer: {{102, 103, func(s *story, x float64) {
			s.cut(30, s3)
			s.restart(40, s1, 1, s3)
			s.says(x, nowhere).Failed = true
		}}},
		NoOtherDatacenter: {{207, 208, func(s *story, x float64) {
			s.restart(40, s1, 1, s2, s3)
			s.restart(200, s1, 1, s3)
			s.says(x, nowhere).Failed = true
		}}},
		OmittedName: {{40, 20, func(s *story, x float64) {
			s.cut(30, s2)
			s.says(x, state)
		}}, {0, 1, func(s *story, x float64) {
			if x > 0 {
				s.says(20, services).Listed = true
			}
			s.cut(30, s2)
			s.says(40, services).Stale = true
		}}},
		OneQueryResult: {{3, 2, func(s *story, x float64) {
			query := &Name{Text: "query", Query: true, Targets: targets}
			s.has(10, dc2, "web", 2)
			s.says(20, query, ip(dc2, 2))
			s.cut(30, s2)
			if s.says(36, query, in3); x < 3 {
				s.Answers = s.Answers[:1]
			}
			s.cut(37, s2, s3)
			s.says(50, query, in2).Stale = true
		}}},
		ReaderUnchecked: {{20, 35, func(s *story, x float64) {
			s.restart(30, client, 0, client)
			s.says(x, health, in2).Stale = x > 30
			s.says(40, health).Failed = true
		}}, {32, 40, func(s *story, x float64) {
			s.says(20, health, in2)
			s.restart(30, client, 0)
			s.last().Machines[client].Calls = 0
			s.restart(31, client, 0)
			s.says(x, health).Failed = true
		}}},
		RebuiltServer: {{0, 1, func(s *story, x float64) {
			s.has(0, dc1, PresenceService, 102)
			s.Scenes[0].Rebuilding[dc1], s.Scenes[0].HasTokens[dc1] = true, x > 0
			s.says(60, app, ip(dc1, 102))
		}}, {1, 0, func(s *story, x float64) {
			s.has(0, dc1, PresenceService, 102)
			s.Scenes[0].Rebuilding[dc1], s.Scenes[0].Machines[s1].Unlisted = x > 0, true
			s.says(60, app, ip(dc1, 102))
		}}},
		Rejoining: {
			{65, 66, staleAfter(func(s *Scene) { s.Machines[client].Entering = true })},
			{45, 46, func(s *story, x float64) {
				s.Scenes[0].MayReturn[dc1], s.Scenes[0].Machines[client].Gossips = true, 0
				s.cut(40)
				s.last().MayReturn[dc1] = true
				s.says(x, local).Stale = true
			}},
		},
		RestoredHealth: {
			{48, 49, func(s *story, x float64) {
				deadClient(s)
				s.has(40, dc1, PresenceService, 101, 102)
				s.Catalogs[dc1][1].Restored = true
				s.says(x, app, ip(dc1, 101), ip(dc1, 102)).Agent = s1
			}},
			{70, 71, func(s *story, x float64) {
				s.Reports = map[netip.Addr][]time.Duration{ip(dc1, 1): {second(20)}}
				s.has(40, dc1, "web", 1)
				s.Catalogs[dc1][0].Restored = true
				s.says(x, local, ip(dc1, 1))
			}},
		},
		SharedMark: {{s2, s3, func(s *story, x float64) { // the failover ends at dc2
			s.Listed[dc1] = []*Name{failover}
			s.cut(30, int(x))
			s.says(38, &Name{Route: StateRoute, Targets: targets[:1]}).Stale = true
		}}},
		Suspend: {
			{36, 60, func(s *story, x float64) {
				s.says(29, failover, in2).Agent = s1
				s.cut(30, s1)
				s.last().Machines[s1].Asleep = true
				s.cut(31)
				s.says(x, failover, in3).Agent = s1
			}},
			{1, 0, func(s *story, x float64) {
				limited(s, 60)
				s.cut(59, client)
				s.last().Machines[client].Asleep = x > 0
				s.answers(60, steered, "SERVFAIL")
			}},
		},
		TokenFetch: {{35, 35.1, func(s *story, x float64) {
			query := &Name{Text: "query", Query: true, Targets: targets[:1]}
			s.Scenes[0].HasTokens[dc1] = false
			s.has(0, dc1, "web", 1)
			s.says(30, query, ip(dc1, 1))
			late := s.says(x, query, ip(dc1, 1))
			late.Stale, late.Done = true, late.Asked+localLimit
		}}},
		TokenRefused: {{45, 46, func(s *story, x float64) {
			s.says(20, remote, in2)
			s.cut(30)
			s.last().Machines[client].Accepted[dc2] = false
			s.cut(40)
			s.says(x, remote).Failed = true
		}}, {0, 1, func(s *story, x float64) { // the datacenter x refuses it, and the name is of dc1
			s.has(0, dc1, "web", 1)
			s.says(20, local, ip(dc1, 1))
			s.cut(30, client)
			s.last().Machines[client].Accepted[int(x)] = false
			s.says(40, local).Failed = true
		}}, {25.1, 24.9, func(s *story, x float64) { // the agent is with its server from the replacement at x until a cut
			oldSecret(s, x, true)
			oldSecret(s, 30, true, client)
			oldSecret(s, 35, false, client)
			s.says(36, remote).Failed = true
		}}, {50, 51, func(s *story, x float64) { // the agent has missed the replacement, and returns at 40 s
			oldSecret(s, 25, true, client)
			oldSecret(s, 35, false, client)
			oldSecret(s, 40, false)
			s.says(x, remote).Failed = true
		}}},
		TokenUnchecked: {{45, 46, func(s *story, x float64) {
			s.Agents[client].OwnToken = true
			s.cut(30, s3)
			s.cut(40)
			for i := range s.Scenes {
				s.Scenes[i].HasTokens[dc2], s.Scenes[i].Primary = false, [Datacenters]Datacenter{dc3, dc3, dc3}
			}
			s.says(x, remote, in2).Stale = true
		}}, {client, s2, func(s *story, x float64) {
			staleAfter(func(scene *Scene) { scene.Machines[s1].Missed.Add(int(x)) })(s, 50)
		}}},
		TriedFailover: {{s2, s3, func(s *story, x float64) {
			s.cut(30, int(x))
			s.says(38, &Name{Route: HealthRoute, LocalToken: true, WithFailover: failover, Targets: targets[:1]}).Failed = true
		}}},
		UnknownAge: {{1, 0, func(s *story, x float64) {
			limited(s, 60)
			s.cut(59, client)
			s.last().Machines[client].Starts += int(x)
			s.answers(60, steered, "SERVFAIL")
		}}},
		UnknownTarget: {{0, 1, func(s *story, x float64) {
			if x > 0 {
				s.says(29, failover, in2)
			}
			s.cut(30, s2)
			s.says(32, failover, in3).Stale = true
		}}},
		UnsavedName: {{29.1, 28.9, func(s *story, x float64) {
			s.cut(10, s2)
			s.cut(28)
			s.says(x, remote, in2)
			s.crash(30)
			s.says(40, remote).Failed = true
		}}},
	}
}

// TestExemptions checks that the judge accepts and counts a story inside each exemption, and refuses the last answer just outside it.
func TestExemptions(t *testing.T) {
	pairs := exemptionPairs()
	if len(pairs) != len(AnswerExemptions()) {
		t.Errorf("%d exemptions have stories, and the table has %d", len(pairs), len(AnswerExemptions()))
	}
	for _, e := range AnswerExemptions() {
		t.Run(string(e.Name), func(t *testing.T) {
			if len(pairs[e.Name]) == 0 {
				t.Fatal("it has no pair of stories")
			}
			for _, p := range pairs[e.Name] {
				inside, outside := newStory(), newStory()
				p.tell(inside, p.inside)
				p.tell(outside, p.outside)
				if v := Judge(&inside.Record); len(v.Violations) > 0 || v.Exempted[e.Name] == 0 {
					t.Errorf("with %v: the violations %v and the uses %v, want only a use", p.inside, v.Violations, v.Exempted)
				}
				found := Judge(&outside.Record).Violations
				if len(found) != 1 || found[0].Answer != &outside.Answers[len(outside.Answers)-1] {
					t.Errorf("with %v: %v, want a violation by the last answer", p.outside, found)
				}
			}
		})
	}
}

func TestExemptionsHaveTerms(t *testing.T) {
	seen := map[Exemption]bool{}
	for _, e := range Exemptions() {
		if seen[e.Name] || e.Condition == "" || e.Permit == "" || (e.Limit > 0) == (e.Until != "") {
			t.Errorf("%+v: want a name of its own, a condition, a permit, and either Limit or Until", e)
		}
		seen[e.Name] = true
	}
}

func TestRightAnswersUseNoExemption(t *testing.T) {
	s := newStory()
	s.says(30, &Name{Text: "remote", Targets: []Target{{DC: dc2, Service: "web"}}}, ip(dc2, 1))
	s.says(30, &Name{Text: "dc9"})
	if v := Judge(&s.Record); len(v.Violations)+len(v.Exempted) > 0 {
		t.Errorf("got the violations %v and the uses %v, want none", v.Violations, v.Exempted)
	}
}
