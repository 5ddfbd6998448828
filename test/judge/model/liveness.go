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
		presence, answered := t.agents[a].presence, slices.Contains(t.Addrs, agent.Presence)
		switch {
		case !answered && holds(presence, alive, t.Asked-fresh-reviveLimit, t.Done):
			return t.wrong(R5, "an agent that answers a server is missing", agent.Name)
		case answered && holds(presence, dead, t.Asked-fresh-buryLimit, t.Done) && !t.restored(x.DC, t.Asked-fresh-buryLimit):
			return t.wrong(R5, "a dead agent is answered", agent.Name)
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
			return !t.restored(x.DC, expired)
		}
		absent = !present
	}
	return false
}

// restored reports whether a backup has replaced a catalog between a time and the answer. A backup has
// the health of its own time.
func (t *trial) restored(dc Datacenter, since time.Duration) bool {
	return slices.ContainsFunc(t.Catalogs[dc], func(c Catalog) bool { return c.Restored && c.At >= since && c.At <= t.Done })
}
