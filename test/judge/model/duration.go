package model

import "slices"

// duration judges the time that a DNS answer took, by G1.
func (t *trial) duration() *Violation {
	forwarded := t.Name.IsReverse() && empty(t.Addrs)
	if t.Name.HTTP || t.Name.Route != 0 || forwarded {
		return nil
	}
	t.apply(G1)
	took := t.Done - t.Asked
	local := len(t.targets) == 1 && t.targets[0].DC == t.own
	silent := func(x *target) bool { // a lost datacenter that has answered lately is worth the wait
		return x.mustBeLost && holds(t.self.reach[x.DC], unreachable, t.Asked-surely, t.Done)
	}
	// R2 counts from when the agent has learned of a datacenter, and one that joins again is new.
	isNew := func(x *target) bool {
		return t.exempt(NewServer, t.self.server && t.isLearning(t.self, x.DC)) ||
			t.exempt(DatacenterGone, x.forgotten && !t.self.refused[x.DC].at(t.Done).value)
	}
	lost := slices.ContainsFunc(t.targets, silent)
	open := slices.ContainsFunc(t.targets, func(x *target) bool { return !silent(x) && !x.settled })
	switch {
	case took > remoteLimit:
		return t.wrong(G1, "an answer took more than 500 ms", "")
	case took > localLimit && local && !t.exempt(AllDatacenters, t.Name.Mode == Union || t.Name.Mode == Nearest):
		return t.wrong(G1, "an answer for the own datacenter took more than 100 ms", "")
	case took > noWaitLimit && len(t.targets) > 1 && lost && !open &&
		!slices.ContainsFunc(t.targets, func(x *target) bool { return silent(x) && isNew(x) }):
		return t.wrong(G1, "an answer waited for a lost datacenter", "")
	}
	return nil
}
