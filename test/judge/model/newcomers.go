package model

import "slices"

// This file says when a server may not know which datacenters exist. It then denies no datacenter, and neither does a client agent
// that asks it.

// mayLackDatacenters reports whether a server that the agent may have asked can be unsure of the list of datacenters.
func (t *trial) mayLackDatacenters() bool {
	learns := func(c *circumstances) bool {
		for dc := range t.datacenters() {
			if t.isLearning(c, dc) {
				return true
			}
		}
		return false
	}
	return t.exempt(NewServer, t.asksServer(learns)) || t.exempt(NoOtherDatacenter, t.asksServer(t.isAlone))
}

// asksServer reports whether a server that the agent may have used for the answer has a property.
func (t *trial) asksServer(is func(*circumstances) bool) bool {
	if t.self.server {
		return is(t.self)
	}
	for s, agent := range t.Agents {
		calls := func(called Set) bool { return called.Has(s) }
		if agent.DC == t.own && t.self.calls.some(t.Asked-catchUp, t.Done, calls) && is(&t.agents[s]) {
			return true
		}
	}
	return false
}

// hasMet reports whether a server has had current names of a datacenter since it last began without a list of datacenters.
func (t *trial) hasMet(c *circumstances, dc Datacenter) bool {
	return c.lastSettled(dc, t.Asked-fresh) >= c.blank.at(t.Done).from
}

// isLearning reports whether a new server has not met a datacenter, and has been in its cluster for less than learnLimit.
func (t *trial) isLearning(c *circumstances, dc Datacenter) bool {
	began := c.blank.at(t.Done).from
	spans := c.reach[t.own].between(began+1, t.Done)
	i := slices.IndexFunc(spans, func(sp span[reach]) bool { return sp.value == reachable })
	return !t.hasMet(c, dc) && (i < 0 || t.Asked-fresh < max(began, spans[i].from)+learnLimit)
}

// isAlone reports whether a server is meant to have other datacenters, and may know none.
func (t *trial) isAlone(c *circumstances) bool {
	for dc := range t.datacenters() {
		if dc != t.own && t.hasMet(c, dc) && holds(c.forgotten[dc], false, c.lastSettled(dc, t.Asked-fresh), t.Done) {
			return false
		}
	}
	return t.datacenters() > 1
}
