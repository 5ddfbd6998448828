package steer

import (
	"context"
	"slices"
	"sync"

	"consul.internal/internal/future"
)

// Lookup returns a target. It must return soon after ctx is done.
type Lookup func(ctx context.Context) Target

// Leg is one part of a traffic split. It has a first target, and failover targets that are looked up only if needed.
type Leg struct {
	Weight  float64
	First   Target
	Further []Lookup
}

// Collect is like Split for a name whose traffic is not split.
func Collect(ctx context.Context, p Policy, first Target, further []Lookup) Choice {
	return Split(ctx, p, []Leg{{1, first, further}})
}

// Split chooses among the targets of all legs. It runs the failover lookups concurrently, so that their latencies do not add up,
// and waits only for those that can change the outcome. It starts no lookup if the legs' first targets take all traffic.
func Split(ctx context.Context, p Policy, legs []Leg) Choice {
	p.adopt(&legs[0].First)
	if len(legs) == 1 && (len(legs[0].Further) == 0 || p.keepsAll(legs[0].First, true)) {
		first := legs[0].First
		first.Weight = 1
		return Choose(p, []Target{first})
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	serves := func(l Leg) bool {
		first := p.unlessTooOld(l.First)
		return l.Weight > 0 && first.usable()
	}
	some := !p.Fixed && slices.ContainsFunc(legs, serves)
	waits := make([][]func() Target, len(legs))
	for n, l := range legs {
		if (some && !serves(l)) || p.keepsAll(l.First, true) {
			continue
		}
		for _, look := range l.Further {
			waits[n] = append(waits[n], future.Go(&wg, func() Target { return look(ctx) }))
		}
	}
	var targets []Target
	for n, l := range legs {
		l.First.Leg, l.First.Weight = n, l.Weight
		targets = append(targets, l.First)
		for _, wait := range waits[n] {
			t := wait()
			t.Leg = n
			p.adopt(&t)
			if targets = append(targets, t); p.keepsAll(t, false) && !p.overlaps(targets) {
				break
			}
		}
	}
	return Choose(p, targets)
}

// keepsAll reports whether t takes all traffic that reaches it, leaving none for later failover targets.
func (p *Policy) keepsAll(t Target, first bool) bool {
	if t = p.unlessTooOld(t); p.All || !t.usable() {
		return false
	}
	return !p.spills() || slices.ContainsFunc(p.levels(&t, t.Instances, first), func(l Level) bool { return l.Keeps == 1 })
}

// overlaps reports whether the last target may share instances with an earlier target that spills traffic to it. A shared instance
// counts only for the earlier target, so the last target may absorb less traffic than keepsAll predicts.
func (p *Policy) overlaps(targets []Target) bool {
	last := targets[len(targets)-1]
	return p.spills() && slices.ContainsFunc(targets[:len(targets)-1], func(t Target) bool {
		return t.Leg == last.Leg && t.Datacenter == last.Datacenter && t.Service == last.Service
	})
}

// spills reports whether a locality level that still has healthy instances may pass some traffic to the next level.
func (p *Policy) spills() bool {
	return p.traffic().SpillBelow > 0 || p.traffic().MinHealthy > 0 || threshold(p.Traffic) > 0
}
