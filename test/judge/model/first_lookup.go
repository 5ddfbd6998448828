package model

import (
	"slices"
	"time"
)

// This file checks the stated limits of R3 for the first lookup of a name.

// SecondLookup is the time after a failed first lookup at which the name must be answered. The run asks again then.
const SecondLookup = 2 * time.Second

// Dial is an agent's attempt to connect to the port of a server.
type Dial struct {
	Agent int
	At    time.Duration
}

// missesFirstLookup reports whether a limit covers an error for a name that the agent does not have in memory. For the first lookup,
// the name has to cross the uplink, or the agent or a server on the way was opening a connection. From SecondLookup after that, only
// lost or queued packets excuse an error.
func (t *trial) missesFirstLookup() bool {
	switch {
	case !t.Failed || t.Name.Route.IsList() || t.hasInMemory():
		return false
	case t.Name.HTTP: // it waits for longer than a round trip
		return t.exempt(UncopiedName, t.needsAcross(func(x *target) bool { return t.serverLacks(x) && t.wasDelayed(x, t.Asked) }))
	case t.isSecondLookup():
		first := t.memory.missed.Asked
		return t.exempt(DelayedFetch, t.needsAcross(func(x *target) bool {
			return t.Asked-first <= t.self.uplinks[x.DC].Spell && t.wasDelayed(x, max(first, t.Asked-SecondLookup))
		}))
	}
	excused := t.exempt(FirstLookup, t.Name.Route == 0 && slices.ContainsFunc(t.Dials, t.waitsFor)) ||
		t.exempt(UncopiedName, t.needsAcross(func(x *target) bool { return t.serverLacks(x) && t.isTooSlow(x) }))
	if excused && t.memory.missed == nil {
		t.memory.missed = t.Answer
	}
	return excused
}

// needsAcross reports whether the answer may need a target across the uplink that has a property.
func (t *trial) needsAcross(is func(*target) bool) bool {
	for _, x := range t.targets {
		if t.self.uplinks[x.DC] != (Uplink{}) && is(x) {
			return true
		}
		if t.available(x) && (t.Name.Mode == InOrder || (t.Name.Mode == Nearest && x == t.targets[0])) {
			break
		}
	}
	return false
}

// isTooSlow reports whether a round trip to x may have missed the deadline of G1.
func (t *trial) isTooSlow(x *target) bool {
	return 2*t.self.uplinks[x.DC].Delay > remoteLimit || t.wasDelayed(x, t.Asked)
}

// wasDelayed reports whether lost or queued packets have held up a server on the way to x since a time.
func (t *trial) wasDelayed(x *target, since time.Duration) bool {
	for s := range t.Agents {
		if t.isOnTheWay(s, x) && !holds(t.agents[s].delayed, false, since, t.Done+sceneGap) {
			return true
		}
	}
	return false
}

// serverLacks reports whether the agent's server may not have x in memory. It follows the names that it has answered. Its full copy
// has the others, if that is current and they are not new. An execution over HTTP also asks for a name that the copy lacks.
func (t *trial) serverLacks(x *target) bool {
	wasEmpty := x.history.some(t.Asked-x.lag-x.fresh, t.Done, empty)
	outsideCopy := wasEmpty && (t.Name.HTTP || t.current(x, notEmpty))
	for s, agent := range t.Agents {
		c := &t.agents[s]
		// The leader executes a query over HTTP.
		serves := s == t.Agent || ((!t.self.server || t.Name.HTTP) && agent.DC == t.own && t.self.calls.at(t.Asked).value.Has(s))
		if !agent.Server || !serves {
			continue
		}
		uncopied := !holds(c.uncopied[x.DC], false, t.Asked, t.Done+sceneGap)
		if outsideCopy || (uncopied && !t.serverFollows(s)) {
			return true
		}
	}
	return false
}

// serverFollows reports whether a server has answered the name itself, and has had no reason to drop it since.
func (t *trial) serverFollows(server int) bool {
	c := &t.agents[server]
	m := t.memories[asked{server, c.resets.at(t.Done).value, t.Name.ID(), t.Token}]
	there := trial{judge: t.judge, Answer: t.Answer, self: c, memory: m}
	return m != nil && there.hasInMemory() && m.replied.Done <= t.Asked
}

// follows reports whether the agent has had no reason to drop a name since an answer, which may be nil.
func (t *trial) follows(last *Answer) bool {
	return last != nil && t.Asked-last.Asked < followLimit && t.undisturbed(last.Asked)
}

func (t *trial) isSecondLookup() bool {
	return t.memory.missed != nil && t.Asked >= t.memory.missed.Asked+SecondLookup
}

// hasInMemory reports whether the agent still follows a name that it has answered. It keeps no subscription for a denied name.
func (t *trial) hasInMemory() bool {
	last := t.memory.replied
	return t.follows(last) && notEmpty(last.Addrs)
}

// waitsFor reports whether the answer may have needed a connection. Its handshakes may have begun before the query.
func (t *trial) waitsFor(d Dial) bool {
	if d.At < t.Asked-remoteLimit || d.At > t.Done {
		return false
	}
	return d.Agent == t.Agent || slices.ContainsFunc(t.targets, func(x *target) bool { return t.isOnTheWay(d.Agent, x) })
}

// isOnTheWay reports whether an agent is a server through which the names of the remote target x may come.
func (t *trial) isOnTheWay(agent int, x *target) bool {
	a := t.Agents[agent]
	throughHub := a.DC == t.Hub && (t.Linked[t.own] || t.Linked[x.DC])
	return a.Server && x.DC != t.own && (a.DC == t.own || throughHub)
}
