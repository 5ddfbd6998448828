package model

import "time"

// This file bounds the verdict of R2 about a remote datacenter.

// mayBeLost reports whether the agent may pass over a datacenter at a time.
func (c *circumstances) mayBeLost(dc Datacenter, at time.Duration) bool {
	if sp := c.hasServers.at(at); !sp.value {
		at = min(at, sp.from+fresh+verdictSlack) // the agent keeps its last verdict
	}
	started := c.starts.at(at).from
	if at-started > catchUp && holds(c.reach[dc], reachable, started, at) {
		return false
	}
	return !holds(c.reach[dc], reachable, at-recovery, at-lostAfter+transit)
}

// mustBeLost reports whether the agent must pass over a datacenter at a time.
func (c *circumstances) mustBeLost(own, dc Datacenter, at time.Duration) bool {
	if sp := c.hasServers.at(at); !sp.value {
		at = sp.from - 1 // the agent keeps its last verdict
	}
	started := max(c.starts.at(at).from, c.forgotten[dc].at(at).from) // a datacenter that is joined again is new
	// The search goes back over the outages for as long as the names cannot have been current for
	// backAfter between two of them. An outage of less than fresh may have gone unnoticed.
	staleAt := at
	for sp := range c.reach[dc].before(at) {
		if staleAt-sp.to >= backAfter-verdictSlack || sp.to <= started {
			return false
		}
		from := max(sp.from, started)
		switch {
		case sp.value != unreachable:
		case sp.to-from >= surely && holds(c.reach[own], reachable, sp.to-surely, sp.to):
			// After a start, a datacenter counts as soon as it is current.
			waits := sp.to == at || c.lastSettled(dc, sp.from) > started
			return waits && holds(c.hasServers, true, sp.to, at)
		case sp.to-from > fresh+verdictSlack:
			staleAt = from + fresh
		}
	}
	return false
}
