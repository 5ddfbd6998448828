package model

import "time"

// This file bounds the verdict of R2 about a remote datacenter.

// hasSlept reports whether a server has just been suspended, which makes the other datacenters lost. A client agent has no servers
// meanwhile, and keeps its verdict.
func (c *circumstances) hasSlept(at time.Duration) bool {
	return c.server && !holds(c.asleep, false, at-lostAfter, at)
}

// mayBeLost reports whether the agent may pass over a datacenter at a time.
func (c *circumstances) mayBeLost(dc Datacenter, at time.Duration) bool {
	if sp := c.hasServers.at(at); !sp.value {
		at = min(at, sp.from+fresh+verdictSlack) // the agent keeps its last verdict
	}
	if c.hasSlept(at) || c.mayBeLostOnPath(dc, at) {
		return true
	}
	// The datacenter counts if it was current for long enough, and has not been out of reach for lostAfter since.
	run := c.reach[dc].at(at - lostAfter + transit)
	started := c.starts.at(at).from
	if run.value != reachable || run.from < started {
		return true
	}
	needed := backAfter + verdictSlack
	if run.from-started < lostAfter && (!c.server || holds(c.asleep, false, started, run.from)) {
		needed = 0 // after a start, a datacenter counts as soon as it is current
	}
	end := min(at, run.to)
	for _, calm := range c.setbacks[dc].between(run.from, end) {
		if min(calm.to, end)-max(run.from+catchUp, calm.from+fresh+staleLimit) > needed+c.uplinks[dc].lateness() {
			return false
		}
	}
	return true
}

// mustBeLost reports whether the agent must pass over a datacenter at a time.
func (c *circumstances) mustBeLost(own, dc Datacenter, at time.Duration) bool {
	if sp := c.hasServers.at(at); !sp.value {
		at = sp.from - 1 // the agent keeps its last verdict
	}
	started := max(c.starts.at(at).from, c.forgotten[dc].at(at).from) // a datacenter that is joined again is new
	// The search goes back over the outages for as long as the names cannot have been current for
	// backAfter between two of them. An outage of less than fresh may have gone unnoticed.
	staleAt, delay := at, c.uplinks[dc].Delay
	for sp := range c.reach[dc].before(at) {
		if staleAt-sp.to >= backAfter-verdictSlack || sp.to <= started {
			return false
		}
		from := max(sp.from, started)
		switch {
		case sp.value != unreachable:
		case sp.to-from >= surely+delay && holds(c.reach[own], reachable, sp.to-surely, sp.to):
			// After a start, a datacenter counts as soon as it is current. The record may show its election only in the next scene.
			waits := holds(c.reach[dc], unreachable, sp.to, at+sceneGap) || c.lastSettled(dc, sp.from) > started
			return waits && holds(c.hasServers, true, sp.to, at)
		case sp.to-from > fresh+delay+verdictSlack:
			staleAt = from + fresh + delay
		}
	}
	return false
}
