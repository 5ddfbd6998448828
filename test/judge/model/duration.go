package model

import "slices"

// duration judges the time that a DNS answer took, by G1.
func (t *trial) duration() *Violation {
	if t.Name.HTTP {
		return nil
	}
	t.apply(G1)
	took := t.Done - t.Asked
	// A client whose last result of a prepared query is missing or empty cannot know that it has no failover.
	unsure := func(x *target) bool {
		return t.Name.Query && !t.Agents[t.Agent].Server && x.history.some(t.memory.answered, t.Done, empty)
	}
	// A name for all datacenters is not one of the own datacenter (G1), even if there is no other.
	local := len(t.targets) == 1 && t.targets[0].DC == t.own && t.Name.Mode != Union && t.Name.Mode != Nearest && !unsure(t.targets[0])
	// A lost datacenter that has answered lately is worth the wait.
	silent := func(x *target) bool {
		// R2 counts from when a server with an empty disk has learned of the datacenter, which can take a minute (docs/concepts/outages.md).
		learning := t.self.server && t.isLearning(t.self, x.DC)
		// A datacenter that has left is new when it joins again, and R2 counts from then. That can happen before the round ends.
		returning := x.forgotten && !t.self.refused[x.DC].at(t.Done).value
		return x.mustBeLost && !learning && !returning && holds(t.self.reach[x.DC], unreachable, t.Asked-surely, t.Done)
	}
	lost := slices.ContainsFunc(t.targets, silent)
	open := slices.ContainsFunc(t.targets, func(x *target) bool { return !silent(x) && !x.settled })
	switch {
	case took > remoteLimit:
		return t.wrong(G1, "an answer took more than 500 ms", "")
	case took > localLimit && local:
		return t.wrong(G1, "an answer for the own datacenter took more than 100 ms", "")
	case took > noWaitLimit && len(t.targets) > 1 && lost && !open:
		return t.wrong(G1, "an answer waited for a lost datacenter", "")
	}
	return nil
}
