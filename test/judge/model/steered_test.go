package model

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// steers makes a policy, drains and members the state of "web" in a datacenter from a time on. A member is written as its
// zone and its health: "+" for passing, "-" for critical, "u" or "m". The first has the number 1, and is on the client's
// node if it is in dc1. The rack is the number modulo 2, and odd members have the tag "main".
func (s *story) steers(at float64, dc Datacenter, members string, p *Policy, drains ...Drain) *Steering {
	c := Steering{At: second(at), Members: map[string][]Member{}, Policies: map[string]*Policy{"web": p}, Drains: drains}
	for i, text := range strings.Fields(members) {
		c.Members["web"] = append(c.Members["web"], Member{
			Addr: ip(dc, byte(i+1)), Node: []string{"client", "other"}[min(i, 1)], Region: dc.String(), Zone: text[:1], Weight: 1,
			Rack: []string{"1", "0"}[i%2], Tag: []string{"main", "spare"}[i%2],
			Health: map[byte]Health{'+': Passing, '-': Critical, 'u': Unreachable, 'm': Maintenance}[text[1]],
		})
	}
	s.Steering[dc] = append(s.Steering[dc], c)
	return &s.Steering[dc][len(s.Steering[dc])-1]
}

// answers adds an answer of the client. Its text is SERVFAIL, or lists members such as "21" for the first of dc2. "21=7"
// gives an SRV weight, and "stale" the mark.
func (s *story) answers(at float64, name Name, text string) {
	a := s.says(at, &name)
	a.Weights = map[netip.Addr]int{}
	for word := range strings.FieldsSeq(text) {
		switch word {
		case "SERVFAIL":
			a.Failed = true
		case "stale":
			a.Stale = true
		default:
			addr := ip(Datacenter(word[0]-'1'), word[1]-'0')
			var weight int
			name.SRV = json.Unmarshal([]byte(word[min(3, len(word)):]), &weight) == nil
			a.Addrs, a.Weights[addr] = append(a.Addrs, addr), weight
		}
	}
}

// TestSteered has right and wrong answers for each story, separated by "|". The client is in zone a, and is asked at 60 s.
func TestSteered(t *testing.T) {
	targets := func(tag string) []Target {
		return []Target{{DC: dc1, Service: "web", Tag: tag}, {DC: dc2, Service: "web", Tag: tag}, {DC: dc3, Service: "web", Tag: tag}}
	}
	web := Name{Text: "web", Mode: Steered, Targets: targets("")}
	tagged := Name{Text: "main.web", Mode: Steered, Targets: targets("main")}
	spelled := Name{Text: "web.dc1", Mode: Steered, Spelled: true, Targets: web.Targets[:1]}
	remote := Name{Text: "web.dc2", Mode: Steered, Spelled: true, Targets: web.Targets[1:2]}
	standby := &Policy{Failover: &[]string{"dc1", "dc2", "dc3"}}
	split := &Policy{Split: []Leg{{Weight: 90}, {Weight: 10, Datacenter: "dc2"}, {Datacenter: "dc3"}}}
	zone := &Policy{Prefer: new("zone")}
	spill := &Policy{Prefer: zone.Prefer, SpillBelow: new(70)}
	resort := &Policy{LastResort: new("critical"), Failover: standby.Failover}
	below := &Policy{LastResort: resort.LastResort, LastResortBelow: new(50)}
	belowStandby := &Policy{LastResort: resort.LastResort, LastResortBelow: new(50), Failover: standby.Failover}
	sticky, limit := &Policy{Sticky: new(true)}, &Policy{MaxStale: new(Seconds(5))}
	whole := Drain{Until: time.Hour}
	is := func(members string, p *Policy, drains ...Drain) func(*story) {
		return func(s *story) { s.steers(1, dc1, members, p, drains...) }
	}
	defaults := func(members string, own *Policy) func(*story) {
		return func(s *story) { s.steers(1, dc1, members, own).Policies[AllServices] = standby }
	}
	cut := func(at float64, agent int) func(*story) { return func(s *story) { s.cut(at, agent) } }
	said := func(at float64, name Name, text string) func(*story) {
		return func(s *story) { s.answers(at, name, text) }
	}
	later := func(at float64, dc Datacenter, members string, p *Policy, drains ...Drain) func(*story) {
		return func(s *story) { s.steers(at, dc, members, p, drains...) }
	}
	machine := func(change func(*Machine)) func(*story) {
		return func(s *story) { change(&s.Scenes[len(s.Scenes)-1].Machines[client]) }
	}
	spilling := func(s *story) {
		s.steers(1, dc1, "a+ a+ a-", &Policy{
			SpillBelow: new(70), Failover: &[]string{"nearest"}, Split: []Leg{{Weight: 25}, {Weight: 10, Datacenter: "dc2"}},
		})
		s.steers(1, dc2, "a+ a-", nil)
		s.steers(1, dc3, "", nil)
	}
	dc2Leaves := func(s *story) {
		s.cut(59.8)
		scene := &s.Scenes[len(s.Scenes)-1]
		scene.Forgotten[dc2], scene.MayReturn[dc2] = true, true
	}
	const nothingSpillsToDC2 = "11=65535 12=65535 21=34192"
	type steps = []func(*story)
	for _, c := range []struct {
		story        string
		name         Name
		steps        steps
		right, wrong string
	}{
		{"no policy", web, steps{is("a+ b+ a-", nil)}, "11 12", "11|11 12 13|11 11||SERVFAIL|11 12 stale|21"},
		{
			"Answers", web, steps{is("a+ a+ a+", &Policy{Answers: new(2)})},
			"11 12|12 13|11=65535 12=65535 13=65535", "11|11 12 13|11=65535 12=65535",
		},
		{"Weighted", web, steps{is("a+ a+", &Policy{Weighted: new(true)})}, "11|12", "11 12"},
		{"own zone", web, steps{is("a+ a+ b+", zone)}, "11 12", "13|11|11 12 13"},
		{"own zone is down", web, steps{is("a- b+", zone)}, "12", "|11"},
		{"own node", web, steps{is("a+ a+", &Policy{Prefer: new("node")})}, "11", "12|11 12"},
		{
			"own node after a rename", web,
			steps{is("a+ a+", &Policy{Prefer: new("node")}), machine(func(m *Machine) { m.Node = "other" })}, "12", "11",
		},
		{"SpillBelow", web, steps{is("a+ a- b+", spill)}, "11|13|11=65535 13=26214", "11 13|11=65535|11=65535 13=65535"},
		{"SpillBelow with maintenance", web, steps{is("a+ am b+", spill)}, "11", "13"},
		{"MinHealthy", web, steps{is("a+ a- b+", &Policy{Prefer: zone.Prefer, MinHealthy: new(5)})}, "11=65535 13=65535", "11=65535"},
		{"Split", web, steps{is("a+", split)}, "11|21|11=65535 21=7282", "31|11 21|11=65535 21=65535"},
		{"Split with an empty leg", web, steps{is("a-", split)}, "21", "|31"},
		{"Split with a lost leg", web, steps{is("a+", split), cut(30, s2)}, "11", "21 stale|SERVFAIL"},
		{"Split that spills", web, steps{spilling}, "11=65535 12=65535 21=39489", nothingSpillsToDC2},
		{"Split that spills while a datacenter leaves", web, steps{spilling, dc2Leaves}, nothingSpillsToDC2, "11=65535 12=65535 21=65535"},
		{"a leg without weight", web, steps{is("a-", split), later(1, dc2, "", nil)}, "31", ""},
		{"Split with a datacenter in the name", spelled, steps{is("a+", split)}, "11", "21"},
		{"Failover", web, steps{is("a-", standby)}, "21", "31||SERVFAIL"},
		{"Failover is not needed", web, steps{is("a+", standby)}, "11", "21"},
		{"Failover with a datacenter in the name", spelled, steps{is("a-", standby)}, "", "21"},
		{"Failover of *", web, steps{defaults("a-", nil)}, "21", ""},
		{"Failover of * creates no name", web, steps{defaults("", nil)}, "", "21"},
		{"Failover of * skips tags", tagged, steps{defaults("a- a+", nil)}, "", "21|12"},
		{"Failover of * is turned off", web, steps{defaults("a-", &Policy{Failover: &[]string{}})}, "", "21"},
		{"a drained zone", web, steps{is("a+ b+", nil, Drain{Zone: "a", Until: time.Hour})}, "12", "11 12"},
		{"a drained rack", web, steps{is("a+ b+", nil, Drain{Rack: "0", Until: time.Hour})}, "11", "11 12"},
		{"a drain of another service", web, steps{is("a+", standby, Drain{Service: "db", Until: time.Hour})}, "11", "21"},
		{"a drained datacenter", web, steps{is("a+", standby, whole)}, "21", "11"},
		{"a drained datacenter in the name", spelled, steps{is("a+ b+", zone, whole, Drain{Zone: "a", Until: time.Hour})}, "12", "11"},
		{"a drain never empties a name", web, steps{is("a+ a-", &Policy{LastResort: resort.LastResort}, whole)}, "11", "|12"},
		{
			"a drain lasts without servers", web, steps{is("a+ b+", nil, Drain{Zone: "a", Until: second(61)}), cut(30, client)},
			"12 stale", "11 12 stale",
		},
		{
			"a drain ends without servers", web, steps{is("a+ b+", nil, Drain{Zone: "a", Until: second(60)}), cut(30, client)},
			"11 12 stale", "12 stale",
		},
		{"a new drain", web, steps{is("a+", standby), later(59, dc1, "a+", standby, whole)}, "11|21", "31"},
		{"a drain from 3 s ago", web, steps{is("a+", standby), later(57, dc1, "a+", standby, whole)}, "21", "11"},
		{"LastResort", web, steps{is("a- au am", &Policy{LastResort: new("unreachable")})}, "12", "|11 12|12 13"},
		{"LastResortBelow", web, steps{is("a+ a- a- am", below)}, "11 12 13", "11|12 13|11 12 13 14"},
		{"at LastResortBelow", web, steps{is("a+ a- am", below)}, "11", "11 12"},
		{"LastResortBelow alone", web, steps{is("a+ a- a-", &Policy{LastResortBelow: new(50)})}, "11", "11 12 13"},
		{"LastResortBelow comes after Failover", web, steps{is("a+ a- a-", belowStandby)}, "11|21", "11 12 13|31"},
		{"LastResort comes after Failover", web, steps{is("a-", resort)}, "21", "11"},
		{"LastResort in a lost datacenter", remote, steps{later(1, dc2, "a-", resort), cut(30, s2)}, "21 stale", "stale"},
		{"within MaxStale", remote, steps{later(1, dc2, "a+", limit), said(50, remote, "21"), cut(58, s2)}, "21 stale", "SERVFAIL"},
		{
			"MaxStale after a suspend", remote,
			steps{later(1, dc2, "a+", limit), said(50, remote, "21"), cut(59, client), machine(func(m *Machine) { m.Asleep = true })},
			"SERVFAIL", "stale",
		},
		{"beyond MaxStale", remote, steps{later(1, dc2, "a+", limit), said(50, remote, "21"), cut(54, s2)}, "SERVFAIL", "21 stale|stale"},
		{
			"a return that the next scene shows", remote,
			steps{later(1, dc2, "a+", limit), said(50, remote, "21"), cut(54, s2), func(s *story) { s.cut(60.05) }},
			"21|SERVFAIL", "22",
		},
		{
			"a later return", remote,
			steps{later(1, dc2, "a+", limit), said(50, remote, "21"), cut(54, s2), func(s *story) { s.cut(60.15) }},
			"SERVFAIL", "21|21 stale",
		},
		{
			"a relay with a later state", remote,
			steps{later(1, dc2, "a+", limit), said(40, remote, "21"), cut(50, client), cut(58, s2)},
			"21 stale|SERVFAIL", "stale",
		},
		{"without MaxStale", remote, steps{said(20, remote, "21"), cut(30, s2)}, "21 stale", "SERVFAIL"},
		{
			"after a restart", remote, steps{said(20, remote, "21"), func(s *story) { s.restart(30, client, 0, client) }},
			"21 stale", "SERVFAIL",
		},
		{"Sticky", web, steps{is("a+ a+", sticky), said(50, web, "11")}, "11", "12"},
		{
			"Sticky after another's failure", web, steps{is("a+ a+ a+", sticky), said(50, web, "11"), later(51, dc1, "a+ a+ a-", sticky)},
			"11", "12",
		},
		{
			"Sticky after a failure", web, steps{is("a+ a+ a+", sticky), said(50, web, "11"), later(51, dc1, "a- a+ a+", sticky)},
			"12|13", "11",
		},
		{"Warmup", web, steps{is("a+", nil), later(56, dc1, "a+ a+", &Policy{Warmup: new(Seconds(5))})}, "11|11 12", "12"},
		{"Warmup is over", web, steps{is("a+", nil), later(54, dc1, "a+ a+", &Policy{Warmup: new(Seconds(5))})}, "11 12", "11"},
	} {
		t.Run(c.story, func(t *testing.T) {
			for wrong, list := range []string{c.right, c.wrong} {
				for text := range strings.SplitSeq(list, "|") {
					s := newStory()
					s.Agents[client] = Agent{Name: "client", DC: dc1, Region: "dc1", Zone: "a"}
					s.steers(0, dc2, "a+", nil)
					s.steers(0, dc3, "a+", nil)
					for _, step := range c.steps {
						step(s)
					}
					s.answers(60, c.name, text)
					found := Judge(&s.Record).Violations
					if len(found) != wrong || (wrong == 1 && found[0].Answer != &s.Answers[len(s.Answers)-1]) {
						t.Errorf("the answer %q has the violations %v, want %d", text, found, wrong)
					}
				}
			}
		})
	}
}

// TestCollectsAmidManyStates has few answers and scenarios, but each of them weighs all states of a datacenter that is cut off.
func TestCollectsAmidManyStates(t *testing.T) {
	const states, collections = 1000, 2
	web := Name{Text: "web", Mode: Steered, Targets: []Target{{DC: dc1, Service: "web"}, {DC: dc2, Service: "web"}, {DC: dc3, Service: "web"}}}
	s := newStory()
	s.steers(0, dc1, "a-", &Policy{Failover: &[]string{"dc2", "dc3"}})
	s.steers(0, dc3, "a+", nil)
	s.cut(30, s2)
	for i := range states {
		s.steers(float64(31+i), dc2, []string{"a+", "a-"}[i%2], nil)
	}
	for range collections * collectEvery / states {
		s.answers(60+states, web, "31")
	}
	collected := 0
	s.Collect = func() { collected++ }
	if found := Judge(&s.Record).Violations; len(found) > 0 || collected < collections {
		t.Errorf("got the violations %v and %d collections, want none and at least %d", found, collected, collections)
	}
}

// TestLegBelowThresholdMayCount has an answer from the failover of a leg whose own datacenter may or may not be lost. Only the stronger
// of the two verdicts explains it, so the search must keep both.
func TestLegBelowThresholdMayCount(t *testing.T) {
	web := Name{Text: "web", Mode: Steered}
	for _, service := range []string{"web", "canary"} {
		for _, dc := range []Datacenter{dc1, dc2, dc3} {
			web.Targets = append(web.Targets, Target{DC: dc, Service: service})
		}
	}
	canary := func(c *Steering, dc Datacenter, health ...Health) {
		for i, h := range health {
			c.Members["canary"] = append(c.Members["canary"], Member{Addr: ip(dc, byte(8+i)), Node: "other", Weight: 1, Health: h})
		}
	}
	for at, right := range map[float64]bool{37: true, 60: false} { // dc2 must be lost at the later time
		s := newStory()
		canary(s.steers(0, dc1, "a-", &Policy{
			LastResort: new("critical"), LastResortBelow: new(100), Failover: &[]string{"dc3"},
			Split: []Leg{{Weight: 90, Datacenter: "dc2"}, {Weight: 10, Service: "canary"}},
		}), dc1, Critical)
		s.steers(0, dc2, "a-", nil)
		canary(s.steers(0, dc3, "a+ a-", nil), dc3, Passing, Critical)
		s.cut(29, s2)
		s.answers(at, web, "31 32 stale")
		if found := Judge(&s.Record).Violations; (len(found) == 0) != right {
			t.Errorf("the answer at %v s has the violations %v, want it to be right: %t", at, found, right)
		}
	}
}

// TestBatchWithManyDifferences has a batch that changes all instances, drains and policies of a failover target, as one after a restore
// does. Each answer weighs the states within that batch for as long as the target is cut off, so their number must stay small.
func TestBatchWithManyDifferences(t *testing.T) {
	const mostSteps = 5000 // all subsets of the differences make 65,536 states
	web := Name{Text: "web", Mode: Steered, Targets: []Target{{DC: dc1, Service: "web"}, {DC: dc2, Service: "web"}, {DC: dc3, Service: "web"}}}
	for text, right := range map[string]bool{"31": true, "21 stale": true, "21 22 stale": true, "21 21 stale": false, "26 stale": false} {
		s := newStory()
		s.steers(0, dc1, "a-", &Policy{Failover: &[]string{"dc2", "dc3"}})
		s.steers(0, dc3, "a+", nil)
		for i, members := range []string{"a+ a- a- a- a-", "a- a+ am am am"} {
			until := second(float64(10 + 90*i))
			c := s.steers(float64(29*i), dc2, members, &Policy{}, Drain{Zone: "b", Until: until}, Drain{Zone: "c", Until: until})
			c.Batch, c.Policies[AllServices] = i > 0, &Policy{}
			for n := range c.Members["web"] {
				c.Members["web"][n].Node = fmt.Sprint("node", n)
			}
		}
		s.cut(30, s2)
		s.answers(36, web, text)
		v := Judge(&s.Record)
		if (len(v.Violations) == 0) != right || v.judge.steps > mostSteps {
			t.Errorf("%q has the violations %v after %d steps, want it to be right: %t, after at most %d", text, v.Violations, v.judge.steps,
				right, mostSteps)
		}
	}
}
