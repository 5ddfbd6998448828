package model

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

const (
	dc1, dc2, dc3 Datacenter = 0, 1, 2
	// The agents of a story: a server in each datacenter, and a client in dc1.
	s1, s2, s3, client = 0, 1, 2, 3
)

func second(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func ip(dc Datacenter, n byte) netip.Addr { return netip.AddrFrom4([4]byte{10, byte(dc + 1), 0, n}) }

// story builds a record.
type story struct{ Record }

// newStory returns a record in which all is well, and dc2 and dc3 have instance 1 of "web".
func newStory() *story {
	s := &story{Record{Agents: []Agent{
		{DC: dc1, Server: true, Presence: ip(dc1, 101)}, {DC: dc2, Server: true}, {DC: dc3, Server: true}, {DC: dc1, Presence: ip(dc1, 102)},
	}}}
	s.cut(0)
	s.has(0, dc2, "web", 1)
	s.has(0, dc3, "web", 1)
	return s
}

// cut isolates some agents from a time on, and connects all others.
func (s *story) cut(at float64, isolated ...int) {
	scene := Scene{At: second(at), Standing: Standing{HasTokens: [Datacenters]bool{true, true, true}}}
	for a, agent := range s.Agents {
		m := Machine{Up: true, Starts: 1, Accepted: [Datacenters]bool{true, true, true}}
		m.Leads, m.HasLeader, m.InContact = agent.Server, agent.Server, agent.Server
		for b, other := range s.Agents {
			if a != b && (slices.Contains(isolated, a) || slices.Contains(isolated, b)) {
				continue
			}
			m.Gossips.Add(b)
			if other.Server {
				m.Calls.Add(b)
			}
		}
		scene.Machines = append(scene.Machines, m)
	}
	s.Scenes = append(s.Scenes, scene)
}

// crash makes the client crash, and start again a second later in isolation.
func (s *story) crash(at float64) {
	s.cut(at, client)
	s.Scenes[len(s.Scenes)-1].Machines[client].Crashed = true
	s.cut(at+1, client)
	s.Scenes[len(s.Scenes)-1].Machines[client].Starts = 2
}

// last returns the latest scene.
func (s *story) last() *Scene { return &s.Scenes[len(s.Scenes)-1] }

// restart starts an agent again, on a new disk if resets is 1. The isolated agents stay so.
func (s *story) restart(at float64, agent, resets int, isolated ...int) {
	s.cut(at, isolated...)
	s.last().Machines[agent].Starts, s.last().Machines[agent].Resets = 2, resets
}

// leave lets dc2 leave at 30 s. Its server can join again from a time on.
func (s *story) leave(back float64) {
	s.cut(30, s2)
	s.last().Forgotten[dc2], s.last().MayReturn[dc2] = true, true
	s.cut(back)
	s.last().Forgotten[dc2], s.last().MayReturn[dc2] = true, true
}

// has makes some instances the whole catalog of a datacenter from a time on.
func (s *story) has(at float64, dc Datacenter, service string, numbers ...byte) {
	c := Catalog{At: second(at), Healthy: map[string][]Instance{}}
	for _, n := range numbers {
		c.Healthy[service] = append(c.Healthy[service], Instance{Addr: ip(dc, n)})
	}
	s.Catalogs[dc] = append(s.Catalogs[dc], c)
}

// hasNode makes one node the whole catalog of dc1 from a time on, and returns the reverse name of its address.
func (s *story) hasNode(at float64, number byte) *Name {
	addr := ip(dc1, number)
	s.Catalogs[dc1] = append(s.Catalogs[dc1], Catalog{At: second(at), Nodes: map[string]netip.Addr{"n": addr}})
	return &Name{Text: addr.String(), Targets: []Target{{DC: dc1, Node: "n", At: addr}}}
}

// says adds an answer of the client.
func (s *story) says(at float64, name *Name, addrs ...netip.Addr) *Answer {
	s.Answers = append(s.Answers, Answer{Agent: client, Name: name, Asked: second(at), Done: second(at), Addrs: addrs})
	return &s.Answers[len(s.Answers)-1]
}

// TestJudge has pairs of stories on both sides of each bound. Only the last answer of a story may be wrong.
func TestJudge(t *testing.T) {
	targets := []Target{{DC: dc1, Service: "web"}, {DC: dc2, Service: "web"}, {DC: dc3, Service: "web"}}
	local := &Name{Text: "local", Targets: targets[:1]}
	remote := &Name{Text: "remote", Targets: targets[1:2]}
	failover := &Name{Text: "failover", Targets: targets}
	nearest := &Name{Text: "any", Mode: Nearest, Targets: targets}
	all := &Name{Text: "all", Mode: Union, Targets: targets}
	app := &Name{Text: "app", Targets: []Target{{DC: dc1, Service: PresenceService}}}
	nowhere := &Name{Text: "dc9"}
	in2, in3 := ip(dc2, 1), ip(dc3, 1)
	olderAfterCrash := func(s *story, repaired, answered float64) {
		s.says(9, remote, in2)
		s.cut(10, s2)
		s.has(15, dc2, "web", 2)
		s.cut(repaired)
		s.says(answered, remote, ip(dc2, 2))
		s.crash(30)
		s.says(40, remote, in2).Stale = true
	}
	for _, c := range []struct {
		name         string
		rule         Rule
		right, wrong float64 // arguments of tell
		tell         func(s *story, x float64)
	}{
		{"a slow local answer", G1, 0.1, 0.11, func(s *story, x float64) { s.says(30, local).Done += second(x) }},
		{"a first election that the next scene shows", R2, 30.05, 30.2, func(s *story, x float64) {
			s.Scenes = nil
			s.cut(0, s2)
			s.cut(x)
			s.says(30, all, in2, in3)
		}},
		{"the former address of a node", R3, 32, 33, func(s *story, x float64) {
			former := s.hasNode(0, 1)
			s.hasNode(30, 2)
			s.says(x, former, ip(dc1, 1))
		}},
		{"a slow remote answer", G1, 0.5, 0.51, func(s *story, x float64) { s.says(30, remote, in2).Done += second(x) }},
		{"the last result of a query without copies of tokens", R3, 34, 36, func(s *story, x float64) {
			query := &Name{Text: "query", Query: true, Targets: targets[:1]}
			s.Scenes[0].HasTokens[dc1] = false
			s.has(0, dc1, "web", 1)
			s.says(30, query, ip(dc1, 1))
			late := s.says(x, query, ip(dc1, 1))
			late.Stale, late.Done = true, late.Asked+localLimit
		}},
		{"a denial by a server with an empty disk", R1, 29, 10, func(s *story, x float64) {
			s.says(1, local).Agent = s1
			s.has(x, dc1, "web", 1)
			s.restart(30, s1, 1, s1)
			m := &s.last().Machines[s1]
			m.Empty, m.Leads, m.HasLeader, m.InContact = true, false, false, false
			denial := s.says(40, local)
			denial.Agent, denial.Stale = s1, true
		}},
		{"a wait for a lost datacenter", G1, 33, 40, func(s *story, x float64) {
			s.cut(30, s2)
			s.says(x, failover, in3).Done += 450 * time.Millisecond
		}},
		{"an error for a known name", G2, 0, 1, func(s *story, x float64) {
			if x > 0 {
				s.says(20, remote, in2)
			}
			s.cut(30, s2)
			s.says(40, remote).Failed = true
		}},
		{"an error for a known name at a restarted server", G2, 1, 0, func(s *story, x float64) {
			s.says(20, remote, in2).Agent = s1
			s.restart(30, s1, int(x), s1)
			a := s.says(600, remote)
			a.Agent, a.Failed = s1, true
		}},
		{"an error for a known name with a failover", G2, 25, 70, func(s *story, x float64) {
			s.has(0, dc1, "web", 1)
			s.has(x, dc1, "web")
			s.says(20, failover, ip(dc1, 1))
			s.cut(30, client)
			s.says(60, failover).Failed = true
		}},
		{"an error for a name that has failed over", G2, 25, 70, func(s *story, x float64) {
			s.has(x, dc2, "web")
			s.says(20, failover, in2)
			s.cut(30, client)
			s.says(60, failover).Failed = true
		}},
		{"an error for a known name of all datacenters", G2, 25, 70, func(s *story, x float64) {
			s.has(22, dc2, "web")
			s.has(x, dc3, "web")
			s.says(20, all, in2, in3)
			s.cut(30, client)
			s.says(60, all).Failed = true
		}},
		{"an error for an unknown datacenter after a restart", R3, 1, 0, func(s *story, x float64) {
			s.cut(30, s3)
			s.restart(40, s1, int(x), s3)
			s.says(60, nowhere).Failed = true
		}},
		{"an error for an unknown datacenter beside a new server", R3, 100, 103, func(s *story, x float64) {
			s.cut(30, s3)
			s.restart(40, s1, 1, s3)
			s.says(x, nowhere).Failed = true
		}},
		{"a stale denial of an unknown datacenter", R3, 0, 1, func(s *story, x float64) { s.says(60, nowhere).Stale = x > 0 }},
		{"a denial after a datacenter has returned", R1, 70, 76, func(s *story, x float64) {
			s.leave(40)
			s.says(x, remote)
		}},
		{"a denial while a datacenter cannot return", R1, 1, 0, func(s *story, x float64) {
			s.leave(40)
			s.last().Machines[s2].WANBlocked = Set(x) << s1
			s.says(140, remote)
		}},
		{"a denial in an outage after a datacenter's return", R1, 1, 0, func(s *story, x float64) {
			s.says(20, remote, in2)
			s.leave(40)
			s.cut(100, s2)
			s.says(140, remote).Stale = x > 0
		}},
		{"stale while a moved server is unknown", R3, 65, 66, func(s *story, x float64) {
			s.cut(30)
			s.last().Machines[s2].Entering = true
			s.says(x, remote, in2).Stale = true
		}},
		{"an error for a query after a crash", G2, 0, 1, func(s *story, x float64) {
			query := &Name{Text: "query", Query: true, Targets: targets[:1]}
			s.has(0, dc1, "web", 1)
			s.says(29.9, query, ip(dc1, 1))
			s.crash(30)
			if a := s.says(40, query); x > 0 {
				a.Failed = true
			} else {
				a.Addrs, a.Stale = addrs{ip(dc1, 1)}, true
			}
		}},
		{"an older answer after a crash, by the time of the newer one", R3, 29.5, 28.5, func(s *story, x float64) { olderAfterCrash(s, 28, x) }},
		{"an older answer after a crash, by the end of the outage", R3, 28, 22, func(s *story, x float64) { olderAfterCrash(s, x, 29.5) }},
		{"an error for a new name after a crash", G2, 29.5, 28.5, func(s *story, x float64) {
			s.cut(10, s2)
			s.cut(28)
			s.says(x, remote, in2)
			s.crash(30)
			s.says(40, remote).Failed = true
		}},
		{"NXDOMAIN after a registration", R1, 32, 33, func(s *story, x float64) {
			s.has(30, dc1, "web", 1)
			s.says(x, local)
		}},
		{"stale NXDOMAIN", R1, 31, 25, func(s *story, x float64) {
			s.has(x, dc1, "web", 1)
			s.cut(30, client)
			s.says(60, local).Stale = true
		}},
		{"staying in a dead datacenter", R2, 37, 39, func(s *story, x float64) {
			s.cut(30, s2)
			s.says(x, failover, in2).Stale = true
		}},
		{"a path to a server that has just lost its leader", R2, 33, 35, func(s *story, x float64) {
			s.cut(30, s2)
			s.cut(32, s2)
			s.cut(x)
			for _, scene := range s.Scenes[2:] {
				m := &scene.Machines[s2]
				m.Leads, m.HasLeader, m.InContact = false, false, false
			}
			s.says(38.5, failover, in2).Stale = true
		}},
		{"all with a dead datacenter", R2, 37, 39, func(s *story, x float64) {
			s.cut(30, s2)
			s.says(x, all, in2, in3).Stale = true
		}},
		{"a lost datacenter as the last resort", R2, 20, 70, func(s *story, x float64) {
			s.has(x, dc3, "web")
			s.cut(30, s2)
			s.says(60, failover, in2).Stale = true
		}},
		{"leaving too early", R2, 35, 33, func(s *story, x float64) {
			s.says(29, failover, in2)
			s.cut(30, s2)
			s.says(x, failover, in3)
		}},
		{"returning too early", R2, 50, 48, func(s *story, x float64) {
			s.cut(30, s2)
			s.cut(40)
			s.says(x, failover, in2)
		}},
		{"returning between two failures", R2, 58, 51, func(s *story, x float64) {
			s.cut(30, s2)
			s.cut(40)
			s.cut(43, s2)
			s.cut(48)
			s.says(x, failover, in2)
		}},
		{"returning too late", R2, 56, 57, func(s *story, x float64) {
			s.cut(30, s2)
			s.cut(40)
			s.says(x, failover, in3)
		}},
		{"a server has slept", R2, s1, client, func(s *story, x float64) {
			s.says(29, failover, in2).Agent = int(x)
			s.cut(30, int(x))
			s.Scenes[1].Machines[int(x)].Asleep = true
			s.cut(31)
			s.says(32, failover, in3).Agent = int(x)
		}},
		{"a crash takes the last result of a query", R3, 2, 1, func(s *story, x float64) {
			query := &Name{Text: "query", Query: true, Targets: targets[1:2]}
			s.says(9, query, in2)
			s.has(10, dc2, "web", 2)
			s.says(20, query, ip(dc2, 2))
			s.crash(20.5)
			s.says(40, query, ip(dc2, byte(x))).Stale = true
		}},
		{"an older result after an empty one and a restart", R3, 2, 1, func(s *story, x float64) {
			query := &Name{Text: "query", Query: true, Targets: targets[1:2]}
			s.has(10, dc2, "web", 2)
			s.says(20, query, ip(dc2, 2))
			s.has(25, dc2, "web")
			s.restart(30, client, 0, client)
			s.says(40, query, ip(dc2, byte(x))).Stale = true
		}},
		{"a slow answer for a local query without a result", G1, 0.1, 0.11, func(s *story, x float64) {
			s.says(30, &Name{Text: "query", Query: true, Targets: targets[:1]}).Done += second(x)
		}},
		{"an old result over HTTP", R3, 1, 0, func(s *story, x float64) {
			s.cut(30, s2)
			s.has(30, dc2, "web", 2)
			s.says(34, &Name{Text: "execute", Query: true, HTTP: true, Targets: targets[1:2]}, in2).Stale = x > 0
		}},
		{"all is stale beside a new server", R3, 31, 40, func(s *story, x float64) {
			s.Scenes[0].Machines[s1].Starts = 0
			s.cut(30)
			s.says(x, all, in2, in3).Stale = true
		}},
		{"a client without servers keeps its verdict", R2, 20, 29.9, func(s *story, x float64) {
			s.says(19, failover, in2)
			s.cut(x, s2)
			s.cut(30, s2, client)
			s.says(60, failover, in3).Stale = true
		}},
		{"the target that was current most recently", R2, 3, 2, func(s *story, x float64) {
			s.cut(30, s2)
			s.says(45, failover, in3)
			s.cut(46, s2, s3)
			s.says(60, failover, ip(Datacenter(x-1), 1)).Stale = true
		}},
		{"newer names from a server without a leader", R2, 45, 33, func(s *story, x float64) {
			// dc2 has a leader until x, but the others can connect to it only from 55 s on.
			leaderless := func() {
				m := &s.last().Machines[s2]
				m.Leads, m.HasLeader, m.InContact = false, false, false
			}
			s.cut(30, s2)
			s.cut(x, s2)
			leaderless()
			s.says(45, failover, in3)
			s.cut(46, s2, s3)
			leaderless()
			s.cut(55, s3)
			leaderless()
			s.says(60, failover, in2).Stale = true
		}},
		{"an old answer without the mark", R3, 32, 33, func(s *story, x float64) {
			s.cut(30, s2)
			s.has(30, dc2, "web", 2)
			s.says(x, remote, in2)
		}},
		{"stale after a repair", R3, 45, 46, func(s *story, x float64) {
			s.cut(30, s2)
			s.cut(40)
			s.says(x, remote, in2).Stale = true
		}},
		{"stale behind a hub", R3, 0, 1, func(s *story, x float64) {
			s.Hub, s.Linked[dc2] = dc3, x > 0
			s.cut(30)
			s.Scenes[1].Machines[s1].Calls &^= 1 << s2
			s.says(60, remote, in2).Stale = true
		}},
		{"stale after a promotion", R3, 0, 2, func(s *story, x float64) {
			s.Scenes[0].HasTokens[dc2], s.Agents[client].OwnToken = false, true
			s.Scenes[0].Primary = [Datacenters]Datacenter{dc3, Datacenter(x), dc3}
			s.says(60, remote, in2).Stale = true
		}},
		{"stale while the primary's server leaves", R3, 1, 0, func(s *story, x float64) {
			s.Scenes[0].HasTokens[dc2], s.Scenes[0].Machines[s3].Departing = false, x > 0
			s.Scenes[0].Primary = [Datacenters]Datacenter{dc3, dc3, dc3}
			s.says(20, remote, in2).Stale = true
		}},
		{"stale without gossip after the only server's leave", R3, 1, 0, func(s *story, x float64) {
			s.Scenes[0].MayReturn[dc1], s.Scenes[0].Machines[client].Gossips = x > 0, 0
			s.says(20, local).Stale = true
		}},
		{"stale with gossip after the only server's leave", R3, 0, 1, func(s *story, x float64) {
			s.Scenes[0].MayReturn[dc1] = true
			s.says(20, local).Stale = x > 0
		}},
		{"an error after a repair", R3, 45, 46, func(s *story, x float64) {
			s.cut(30, s2)
			s.cut(40)
			s.says(x, remote).Failed = true
		}},
		{"going back to an older state", R3, 2, 1, func(s *story, x float64) {
			s.has(10, dc2, "web", 2)
			s.says(20, remote, ip(dc2, 2))
			s.cut(30, s2)
			s.says(40, remote, ip(dc2, byte(x))).Stale = true
		}},
		{"a state within a batch", R3, 1, 0, func(s *story, x float64) {
			s.has(30, dc2, "web", 2)
			s.Catalogs[dc2][1].Batch = x > 0
			s.says(30, remote, in2, ip(dc2, 2))
		}},
		{"an instance that never existed", R3, 1, 9, func(s *story, x float64) { s.says(30, remote, ip(dc2, byte(x))) }},
		{"agents disagree", R4, 19, 21, func(s *story, x float64) {
			s.says(x, nearest, in2).Agent = s1
			s.says(x, nearest, in3)
			s.says(x+6, nearest, in2).Agent = s1
			s.says(x+6, nearest, in3)
		}},
		{"an agent does not follow a new order", R4, 27, 28, func(s *story, x float64) {
			s.says(21, nearest, in2).Agent = s1
			s.says(25, nearest, in3).Agent = s1
			s.says(x, nearest, in3).Agent = s1
			s.says(x, nearest, in2)
		}},
		{"a live agent is missing", R5, 35, 45, func(s *story, x float64) {
			s.has(0, dc1, PresenceService, 101)
			s.cut(0, client)
			s.cut(30)
			s.says(x, app, ip(dc1, 101))
		}},
		{"a dead agent is answered", R5, 35, 40, func(s *story, x float64) {
			s.has(0, dc1, PresenceService, 101, 102)
			s.cut(30, client)
			s.Scenes[1].Machines[client].Up = false
			s.says(x, app, ip(dc1, 101), ip(dc1, 102)).Agent = s1
		}},
		{"an instance that has moved to the next target", R3, 50, 21, func(s *story, x float64) {
			s.Catalogs[dc1] = append(s.Catalogs[dc1], Catalog{At: second(10), Healthy: map[string][]Instance{"web": {{Addr: in2}}}})
			s.has(20, dc1, "web")
			s.has(x, dc2, "web")
			s.says(30, failover, in2)
		}},
		{"an instance returns without a check", R5, 39, 20, func(s *story, x float64) {
			s.Reports = map[netip.Addr][]time.Duration{ip(dc1, 1): {second(x)}}
			s.has(40, dc1, "web", 1)
			s.says(41, local, ip(dc1, 1))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			right, wrong := newStory(), newStory()
			c.tell(right, c.right)
			c.tell(wrong, c.wrong)
			if found := Judge(&right.Record).Violations; len(found) > 0 {
				t.Errorf("with %v: %v", c.right, found)
			}
			found := Judge(&wrong.Record).Violations
			if len(found) != 1 || found[0].Rule != c.rule || found[0].Answer != &wrong.Answers[len(wrong.Answers)-1] {
				t.Errorf("with %v: %v, want a violation of %s by the last answer", c.wrong, found, c.rule)
			}
		})
	}
}
