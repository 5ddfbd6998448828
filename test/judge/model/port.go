package model

import (
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"
)

// This file has the rules in which the steered port differs from DNS.

// Route is a kind of request on the steered port. The zero value stands for DNS and for prepared queries.
type Route int

const (
	// HealthRoute returns the instances of one name.
	HealthRoute Route = iota + 1
	// StateRoute returns the checks of all names. Its reply counts as one Answer for each name.
	StateRoute
	// ServicesRoute is like StateRoute, but shows only whether a name exists.
	ServicesRoute
)

// IsList reports whether a reply covers all names.
func (r Route) IsList() bool { return r == StateRoute || r == ServicesRoute }

// unchanged judges the weights of a name without a traffic policy. The run registers its instances with the default weight.
func (t *trial) unchanged() *Violation {
	if t.Name.Route != HealthRoute || t.Name.Mode == Steered || len(t.Weights) == 0 {
		return nil
	}
	t.apply(R6)
	for _, weight := range t.Weights {
		if weight != 1 {
			return t.wrong(R6, "a name with equal shares does not have its registered weights", "")
		}
	}
	return nil
}

// permitsPortWeights reports whether weights are right for shares. They must be the registered ones if those give the shares (R6).
// Otherwise they are at most 256 unless the ratio needs more, and no less exact than rounding to that scale.
func (o outcome) permitsPortWeights(weights map[netip.Addr]int, shares map[netip.Addr]float64) bool {
	const noise = 1e-6
	all := slices.Collect(maps.Values(shares))
	largest := slices.Max(all)
	top := func(of map[netip.Addr]int) float64 {
		return float64(slices.Max(slices.AppendSeq([]int{1}, maps.Values(of))))
	}
	errorOf := func(of map[netip.Addr]int) (worst float64) {
		for addr, share := range shares {
			worst = max(worst, math.Abs(float64(of[addr])/top(of)/(share/largest)-1))
		}
		return worst
	}
	scale := min(max(256, math.Round(largest/slices.Min(all)+noise)), math.MaxUint16)
	registered, rounded := map[netip.Addr]int{}, map[netip.Addr]int{}
	for _, p := range o.pools {
		for _, m := range p.members {
			registered[m.Addr], rounded[m.Addr] = m.Weight, max(1, int(math.Round(shares[m.Addr]/largest*scale)))
		}
	}
	if errorOf(registered) < noise {
		return maps.Equal(weights, registered)
	}
	return top(weights) <= scale && errorOf(weights) <= errorOf(rounded)+noise
}

// listing judges a name in the list of services. That list includes local services whose instances all fail. The catalogs of the
// record lack those, so the run asks only for services that cannot fail, and for PresenceService, which always exists.
func (t *trial) listing() *Violation {
	t.apply(R3)
	for _, x := range t.targets {
		known := t.mayBeOld(x) && x.history.some(x.heard-x.fresh, t.Done, notEmpty)
		if known || t.current(x, notEmpty) || x.Service == PresenceService {
			if len(t.targets) == 1 {
				t.source = x
			}
			return nil
		}
	}
	return t.wrong(R3, "a listed name has no instances", "")
}

// restsOnOtherName reports whether the stale mark or the error is right for another name, which the agent has looked up for this reply.
// A list has one mark for all names. With a local token, the agent tries the failover of an empty name before it finds that the token
// is not valid there.
func (t *trial) restsOnOtherName() bool {
	if t.Name.Route.IsList() {
		return t.exempt(SharedMark, !t.Failed && slices.ContainsFunc(t.Record.Listed[t.own], t.mayLag))
	}
	return t.exempt(TriedFailover, t.Name.LocalToken && empty(t.Addrs) && t.mayLag(t.Name.WithFailover))
}

// mayLag reports whether the agent's answer for a DNS name may be stale at the time of this answer.
func (t *trial) mayLag(name *Name) bool {
	other := t.newTrial(&Answer{Agent: t.Agent, Name: name, Asked: t.Asked, Done: t.Done, Stale: true})
	if name.Mode == Steered {
		return !other.calm() || other.mayLackNearest()
	}
	return other.currency() == nil
}

// lostRights reports whether the agent has restarted since it answered a reader of the port, and so has lost that reader's rights.
func (t *trial) lostRights(answered time.Duration) bool {
	return t.Name.Route != 0 && t.self.starts.at(t.Done).from > answered
}
