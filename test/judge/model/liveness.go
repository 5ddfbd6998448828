package model

import (
	"net/netip"
	"slices"
	"sort"
	"time"
)

// liveness judges by R5 an answer that is true: the catalog itself must agree with the machines.
func (t *trial) liveness() *Violation {
	if len(t.targets) != 1 || t.Failed || t.Stale || t.Name.HTTP || t.targets[0].forgotten {
		return nil
	}
	x := t.targets[0]
	for _, addr := range t.Addrs {
		if reports, ok := t.Reports[addr]; ok {
			t.apply(R5)
			if t.returnedUnchecked(x, addr, reports) {
				return t.wrong(R5, "an instance has returned without a check", addr.String())
			}
		}
	}
	if x.Service != PresenceService {
		return nil
	}
	for a, agent := range t.Agents {
		if agent.DC != x.DC {
			continue
		}
		t.apply(R5)
		c, answered := &t.agents[a], slices.Contains(t.Addrs, agent.Presence)
		contrary, since, what := alive, t.Asked-x.fresh-reviveLimit, "an agent that answers a server is missing"
		if answered {
			contrary, since, what = dead, t.Asked-x.fresh-buryLimit, "a dead agent is answered"
		}
		switch {
		case holds(c.presence, contrary, since, t.Done):
			if !answered || (!t.restored(x.DC, since) && !t.awaitsGossip(c, since)) {
				return t.wrong(R5, what, agent.Name)
			}
		case holds(c.strictPresence, contrary, since, t.Done):
			t.inherit(c.presenceExcuses, since)
		}
	}
	return nil
}

// returnedUnchecked reports whether addr came back into the catalog after its TTL had expired, and has
// had no report since.
func (t *trial) returnedUnchecked(x *target, addr netip.Addr, reports []time.Duration) bool {
	n := sort.Search(len(reports), func(i int) bool { return reports[i] > t.Done })
	if n == 0 {
		return false
	}
	expired := reports[n-1] + CheckTTL + syncLimit
	var absent bool
	for _, sp := range x.history.between(expired, t.Done) {
		if sp.from == sp.to {
			continue // a state that may have existed within a batch
		}
		present := slices.Contains(sp.value, addr)
		if present && absent {
			return !t.restored(x.DC, max(expired, t.Asked-recoveryLimit)) && !t.committedLate(x, addr)
		}
		absent = !present
	}
	return false
}

// awaitsGossip reports whether the leader may still be waiting for the pool's verdict on an agent that was frozen since a time.
func (t *trial) awaitsGossip(c *circumstances, since time.Duration) bool {
	return t.exempt(FrozenMachine, !holds(c.hung, false, since, t.Done) && !holds(c.presence, dead, t.Asked-fresh-frozenLimit, t.Done))
}

// committedLate reports whether addr has returned with the entries that a new leader has inherited, and that leader may still be probing.
func (t *trial) committedLate(x *target, addr netip.Addr) bool {
	spans := x.history.between(t.Asked-fresh-buryLimit, t.Done)
	for i := len(spans) - 1; i > 0; i-- {
		if at := spans[i].from; slices.Contains(spans[i].value, addr) && !slices.Contains(spans[i-1].value, addr) {
			return t.exempt(LateCommit, t.electsBesideSilent(x.DC, addr, at))
		}
	}
	return false
}

// electsBesideSilent reports whether a datacenter gets a new leader at about a time, while the agent of addr may not answer.
func (t *trial) electsBesideSilent(dc Datacenter, addr netip.Addr, at time.Duration) bool {
	var elects, silent bool
	for a, agent := range t.Agents {
		if c := &t.agents[a]; agent.DC == dc {
			leads := c.leads.at(at + sceneGap)
			elects = elects || (leads.value && leads.from >= at-transit)
			silent = silent || (agent.Checked == addr && c.presence.at(at+transit).value != alive)
		}
	}
	return elects && silent
}

// restored reports whether a backup has replaced a catalog between a time and the answer. A backup has
// the health of its own time.
func (t *trial) restored(dc Datacenter, since time.Duration) bool {
	restores := func(c Catalog) bool { return c.Restored && c.At >= since && c.At <= t.Done }
	return t.exempt(RestoredHealth, slices.ContainsFunc(t.Catalogs[dc], restores))
}
