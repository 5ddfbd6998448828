package model

import (
	"fmt"
	"slices"
	"time"
)

// This file has the limits for the names that cross a far or a narrow path (G18).

// Uplink has the limits for a datacenter whose paths to all others are far or narrow. It is zero for any other datacenter.
type Uplink struct {
	// Delay is the one-way delay, by which the two seconds of R1 and R3 grow.
	Delay time.Duration
	// Lossy reports that the path loses 1 % of its packets or more. The stated limit of R2, R3 and G18 then applies.
	Lossy bool
	// Spell is how long names may be stale, with or without a fault before.
	Spell time.Duration
}

// FarUplink returns the limits for a round trip of 700 ms with 2 % loss.
func FarUplink() Uplink {
	return Uplink{Delay: 350 * time.Millisecond, Lossy: true, Spell: 15 * time.Second}
}

// NarrowUplink returns the limits for 512 kbit/s. Its delay is that of a near path, which transit covers. The queue adds nothing,
// because only the product fills it.
func NarrowUplink() Uplink { return Uplink{Spell: staleLimit} }

const (
	// narrowStalePercent is the greatest share of stale answers on a narrow path without a fault.
	narrowStalePercent = 10
	// shareAnswers is the least number of answers whose share is judged. A single spell would decide the share of fewer.
	shareAnswers = 500

	// RepeatPause is the time after which the run asks again for a name that is marked as stale while its view is current.
	RepeatPause = 500 * time.Millisecond
	// repeatGap is the longest time between two marked answers of one spell. A reader's reply is judged each second.
	repeatGap = time.Second + sceneGap
)

// View is the state of an agent's views across the uplink, and of its connections, from a moment on. The run reads it as often as
// raft's state.
type View struct {
	At    time.Duration
	Agent int
	// Stale has the datacenters whose names the agent holds as stale.
	Stale [Datacenters]bool
	// Uncopied has the datacenters of which a server has no current full copy.
	Uncopied [Datacenters]bool
	// Delayed reports that lost or queued packets hold up one of the agent's connections.
	Delayed bool
}

// viewed is the history of an agent's View.
type viewed struct {
	stale, uncopied [Datacenters]series[bool]
	delayed         series[bool]
}

// surveyViews fills in the history of each agent's View. It returns the times in which any connection is delayed.
func surveyViews(r *Record, agents []circumstances) series[bool] {
	for a := range agents {
		c := &agents[a]
		c.delayed = newSeries[bool]()
		for dc := range Datacenters {
			c.stale[dc], c.uncopied[dc] = newSeries[bool](), newSeries[bool]()
		}
	}
	anywhere := newSeries[bool]()
	var delayed Set
	for _, v := range r.Views {
		c := &agents[v.Agent]
		c.delayed.put(v.At, v.Delayed, equal)
		for dc := range Datacenters {
			c.stale[dc].put(v.At, v.Stale[dc], equal)
			c.uncopied[dc].put(v.At, v.Uncopied[dc], equal)
		}
		delayed &^= 1 << v.Agent
		if v.Delayed {
			delayed.Add(v.Agent)
		}
		anywhere.put(v.At, delayed != 0, equal)
	}
	return anywhere
}

// uplink returns the limits for the path between two datacenters. At most one datacenter has an Uplink.
func (r *Record) uplink(a, b Datacenter) Uplink {
	switch {
	case a == b:
		return Uplink{}
	case r.Uplinks[a] != Uplink{}:
		return r.Uplinks[a]
	}
	return r.Uplinks[b]
}

// lateness returns how much longer than staleLimit the names may need after a fault.
func (u Uplink) lateness() time.Duration { return max(0, u.Spell-staleLimit) }

// delay returns the one-way delay of x's names. During a fault, a far datacenter may be the relay between two near ones.
func (t *trial) delay(x *target) time.Duration {
	direct := t.self.uplinks[x.DC].Delay
	if direct > 0 || x.settled || x.DC == t.own {
		return direct
	}
	var detour time.Duration
	for _, u := range t.Uplinks {
		detour = max(detour, 2*u.Delay)
	}
	return detour
}

// spell is a time in which all answers for a name are marked as stale, and follow each other closely. It measures the names that are
// stale while their view is current, such as the results of prepared queries.
type spell struct {
	marked       bool
	since, until time.Duration
}

// with returns the spell that a marked answer continues or begins.
func (s spell) with(a *Answer) spell {
	if !s.marked || a.Asked-s.until > repeatGap {
		return spell{true, a.Asked, a.Done}
	}
	return spell{true, s.since, max(s.until, a.Done)}
}

// staleFor returns for how long the agent's view of x has been stale, or else the name.
func (t *trial) staleFor(x *target) time.Duration {
	since := t.memory.spell.with(t.Answer).since
	if view := t.self.stale[x.DC].at(t.Asked); view.value {
		since = min(since, view.from)
	}
	return t.Asked - since
}

// showsLag reports whether the answer may rest on old data.
func (t *trial) showsLag() bool {
	return t.IsMarked() || slices.ContainsFunc(t.targets, t.cannotDeny)
}

// IsMarked reports whether the answer has the stale mark, or is the error into which the MaxStale of a steered name turns that.
func (a *Answer) IsMarked() bool { return a.Stale || (a.Failed && a.Name.Mode == Steered) }

// cannotDeny reports whether an error takes the place of a stale answer for x. An agent does not deny a remote name by stale data.
func (t *trial) cannotDeny(x *target) bool {
	return t.Failed && t.Lagging[x.DC] && x.history.some(t.Asked-x.lag-x.fresh, t.Done, empty)
}

// lagsBriefly reports whether lost or queued packets explain the stale mark. Near paths lose and queue nothing, so their names must
// not be stale at all.
func (t *trial) lagsBriefly(x *target) bool {
	uplink := t.self.uplinks[x.DC]
	if uplink == (Uplink{}) || (!t.IsMarked() && !t.cannotDeny(x)) {
		return false
	}
	if t.staleFor(x) > uplink.Spell && !t.exempt(MissedChanges, t.carriesMissedChanges(x)) {
		return false
	}
	return t.IsMarked() || t.exempt(StaleAbsence, true)
}

// carriesMissedChanges reports whether the view of x has been stale since an outage, and a narrow line has been too full since then.
// The line carries the changes as fast as they were made, so they cannot fill it for longer than the outage has lasted.
func (t *trial) carriesMissedChanges(x *target) bool {
	view, back := t.self.stale[x.DC].at(t.Asked), t.self.reach[x.DC].at(t.Asked).from
	if t.self.uplinks[x.DC].Lossy || !view.value || back <= view.from {
		return false
	}
	var full time.Duration
	for _, sp := range t.delayed.between(back, t.Asked) {
		if sp.value {
			full += min(sp.to, t.Asked) - max(sp.from, back)
		}
	}
	outage := back - view.from + freshLimit
	return t.Asked-back <= catchUp+min(full, outage)
}

// mayBeLostOnPath reports whether the spells of the agent's view make a datacenter lost at a time, by the definition of R2. Without
// an outage, only a lossy path permits such a spell.
func (c *circumstances) mayBeLostOnPath(dc Datacenter, at time.Duration) bool {
	started := c.starts.at(at).from
	for sp := range c.stale[dc].before(at) {
		switch length := sp.to - sp.from; {
		case sp.from <= started+sceneGap: // after a start, a datacenter counts as soon as it is current
			return false
		case !sp.value && length > backAfter+verdictSlack:
			return false
		case sp.value && length >= lostAfter-transit && (c.uplinks[dc].Lossy || !holds(c.reach[dc], reachable, sp.from, sp.to)):
			return true
		}
	}
	return false
}

// Tally counts the answers that have crossed the uplink without a fault.
type Tally struct{ Answers, Stale int }

// tally is the Tally of a run so far.
type tally struct {
	Tally
	lossy     bool
	lastStale *Answer
}

// countLag adds the answer to the spell of its name, and to the tally.
func (t *trial) countLag() {
	var crosses, faulty bool
	for _, x := range t.targets {
		crosses = crosses || t.self.uplinks[x.DC] != Uplink{}
		faulty = faulty || (!x.settled && !x.lags) || (x.mayBeLost && len(t.targets) > 1)
	}
	if crosses && !faulty && t.showsLag() {
		t.memory.spell = t.memory.spell.with(t.Answer)
	} else {
		t.memory.spell = spell{}
	}
	if !crosses || faulty || len(t.targets) > 1 || t.Name.Route.IsList() || t.Repeated {
		return
	}
	t.apply(G18)
	t.tally.Answers++
	t.tally.lossy = t.self.uplinks[t.targets[0].DC].Lossy
	if t.showsLag() {
		t.tally.Stale++
		t.tally.lastStale = t.Answer
	}
}

// violation judges the share of stale answers on a narrow path. That on a lossy path depends on chance, so only many runs can show it.
func (c tally) violation() *Violation {
	if c.lossy || c.Answers < shareAnswers || 100*c.Stale <= narrowStalePercent*c.Answers {
		return nil
	}
	detail := fmt.Sprintf("%d of %d, want at most %d %%", c.Stale, c.Answers, narrowStalePercent)
	return &Violation{Breach{G18, "too many answers across a healthy path are stale"}, c.lastStale, detail}
}
