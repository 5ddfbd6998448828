//go:build linux

package sizes

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"consul.internal/test/lab"
)

// A sweep runs cases at one agent.
type sweep struct {
	*world
	at       *agent
	commands []string
	id       string // from the answer to the last case with the trait "id"
}

func (w *world) sweeps(t *testing.T) (all []*sweep) {
	commands := commandNames(t)
	for _, a := range w.askers() {
		all = append(all, &sweep{world: w, at: a, commands: commands})
	}
	return all
}

// ask runs a case. In dc2 it addresses dc1, unless the case is local.
func (s *sweep) ask(t *testing.T, c *sweepCase) *answer {
	line := strings.NewReplacer(
		"{at}", s.at.name, "{id}", s.id, "{config}", s.at.Dir+"/agent.hcl", "{root}", rootToken, "{pem}", s.publicKey,
		"{key}", lab.FirstKey, "{other-key}", lab.SecondKey, "{addr}", s.at.Addr,
		"{accessor}", id(accessorIDs, 0), "{secret}", id(secretIDs, 0), "{policy}", id(policyIDs, 0), "{role}", id(roleIDs, 0),
	).Replace(c.line)
	crosses := s.at.dc != "dc1" && !c.is("local")
	if r, ok := asRequest(line); ok {
		if crosses && strings.Contains(r.path, "?") {
			r.path += "&dc=dc1"
		} else if crosses {
			r.path += "?dc=dc1"
		}
		return s.at.exchange(t.Context(), rootToken, r, !c.is("endless"))
	}
	args := strings.Fields(line)
	if crosses {
		args = slices.Insert(args, len(strings.Fields(commandOf(s.commands, line))), "-datacenter=dc1")
	}
	return s.command(t.Context(), s.at, args...)
}

// run is ask that records the cost and judges the status.
func (s *sweep) run(t *testing.T, c *sweepCase, repeatable bool) (got *answer, ok bool) {
	t.Helper()
	switch {
	case c.is("offline"):
		got = s.ask(t, c)
		s.costs["command: "+c.line] = []cost{{CPU: got.cpu, Scans: c.is("scans")}}
	case repeatable || s.at == s.leader:
		got = s.measure(t, s.at, c.line, c.is("scans"), repeatable, func() *answer { return s.ask(t, c) })
	default:
		got = s.ask(t, c)
	}
	if err := got.want(c.statuses...); err != nil {
		t.Error(err)
		s.judgeSurvival(t)
		return got, false
	}
	if c.is("id") {
		m := regexp.MustCompile(`(?:ID"?:\s*"?|drain cancel )([0-9a-f:-]+)|([0-9a-f]{8}-[0-9a-f-]{27})`).FindStringSubmatch(got.text())
		if m == nil {
			t.Errorf("%v; want an ID", got)
			return got, false
		}
		s.id = m[1] + m[2]
	}
	return got, true
}

// judgeSurvival reports and restarts the agents that a case has killed, so that the other cases still run.
func (w *world) judgeSurvival(t *testing.T) {
	t.Helper()
	if slices.ContainsFunc(w.agents(), func(a *agent) bool { return !a.running() }) {
		for _, a := range w.agents() {
			a.judgeMemory(t)
		}
		w.revive(t)
	}
}

// refusedForMemory is a part of the error for a reply that does not fit into an agent's memory.
const refusedForMemory = "that this agent allows one reply"

// read is run for a read. The small agent's costs are not compared, and it may refuse a case with the trait "whole".
func (s *sweep) read(t *testing.T, c *sweepCase) (got *answer, ok bool) {
	t.Helper()
	if s.at != s.small {
		return s.run(t, c, true)
	}
	got = s.ask(t, c)
	statuses := c.statuses
	if c.is("whole") && strings.Contains(got.text()+got.stderr, refusedForMemory) {
		statuses = []int{got.status}
	}
	s.judgeAtSmall(t, got, statuses...)
	return got, got.want(c.statuses...) == nil
}

// judgeAtSmall fails the test unless the small agent has survived a read, and has answered it with one of the statuses.
func (w *world) judgeAtSmall(t *testing.T, got *answer, statuses ...int) {
	t.Helper()
	if err := got.want(statuses...); err != nil {
		t.Error(err)
	}
	before := w.small.peak
	if w.small.judgeMemory(t); w.small.peak > max(before, w.small.memory*3/4) {
		t.Logf("%s has raised the peak to %d MB", got.asked, w.small.peak/mb)
	}
	w.judgeSurvival(t)
}

// sweepReads compares the leader's answer to each read with that of the other agents.
func (w *world) sweepReads(t *testing.T) {
	sweeps := w.sweeps(t)
	for _, s := range sweeps { // the first lookup of so large a service may miss its deadline, which "status" would report
		learn(t, func() error { return s.at.resolves(t.Context(), "large.service.dc1.consul") })
	}
	small := &sweep{world: w, at: w.small, commands: sweeps[0].commands}
	for _, c := range readCases(t, "reads.txt") {
		want, leaderOK := sweeps[0].run(t, c, true)
		for _, s := range append(sweeps[1:], small) {
			if c.is("once") {
				break
			}
			got, ok := s.read(t, c)
			if !ok || !leaderOK || !c.is("same") || (c.is("local") && s.at.dc != "dc1") {
				continue
			}
			// The agents change their own records now and then, such as their coordinates.
			for tries := 0; got.differs(want) != nil && tries < 3; tries++ {
				before := want
				if want = sweeps[0].ask(t, c); want.differs(before) == nil {
					break
				}
				got = s.ask(t, c)
			}
			if err := got.differs(want); err != nil {
				t.Error(err)
			}
		}
	}
}

// sweepWrites runs the writes in their order, at one agent after the other. A write cannot be repeated alone, so the whole list runs
// twice at the leader, and only the leader's costs count.
func (w *world) sweepWrites(t *testing.T) {
	cases := readCases(t, "writes.txt")
	sweeps := w.sweeps(t)
	if w.isCompared() {
		sweeps = append(sweeps, sweeps[0])
	}
	for pass, s := range sweeps {
		// A watched query costs the leader an execution for each change of its service. Each row must have the same watchers.
		for _, a := range w.askers() {
			learn(t, func() error { return a.resolves(t.Context(), "large.query.dc1.consul") })
		}
		for _, c := range cases {
			switch {
			case (c.is("once") || c.is("elects") || c.is("leaves")) && pass > 0:
			case c.is("elects"):
				next := w.follower
				if w.leaderAddr(t) == next.Addr {
					next = w.leader
				}
				if _, ok := s.run(t, c, false); ok {
					w.awaitLeader(t, next)
				}
			case c.is("leaves"):
				w.leaveAndReturn(t, &sweep{world: w, at: w.small, commands: s.commands}, c)
			default:
				s.run(t, c, false)
			}
		}
	}
}

func (w *world) leaveAndReturn(t *testing.T, s *sweep, c *sweepCase) {
	s.at.judgeMemory(t)
	if err := s.ask(t, c).want(c.statuses...); err != nil {
		t.Error(err)
		return
	}
	await(t, "the end of "+s.at.name, func() error { return lab.Unless(!s.at.running(), "it still runs") })
	s.at.start(w.top)
	s.at.awaitWrites(t)
}
