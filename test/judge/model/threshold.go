package model

import (
	"cmp"
	"slices"
)

// This file has the rules of LastResortBelow, from docs/reference/steering.md.

// enough reports whether a level is at or above the threshold. Without a LastResort there is no threshold.
func (d *division) enough(l level) bool {
	return d.lastResort == "" || 100*len(l.usable) >= d.lastResortBelow*l.counted
}

// takes reports whether a level can take the traffic, so that the last resort does not begin.
func (d *division) takes(l level) bool { return !l.lost && len(l.usable) > 0 && d.enough(l) }

// belowThreshold returns the pools of a name with too few healthy members, or nil if the threshold changes nothing. serving has the
// legs that were offered the traffic.
func (d *division) belowThreshold(legs, serving []Leg) []pool {
	if d.lastResort == "" || d.lastResortBelow == 0 {
		return nil
	}
	serving = slices.DeleteFunc(slices.Clone(serving), func(l Leg) bool { return len(d.spill(l)) == 0 })
	for _, leg := range serving {
		for i, target := range d.targets(leg) {
			if slices.ContainsFunc(d.levels(target, i == 0), d.takes) {
				return nil
			}
		}
	}
	atHome := serving[0].Weight > 0 && !d.unusable(serving[0])
	var own, failedOver []pool
	for _, leg := range legs {
		targets := d.targets(leg)
		switch {
		case slices.Contains(serving, leg):
		case atHome && leg.Weight > 0:
			targets = targets[:1]
		default:
			continue
		}
		pools := d.widen(targets, cmp.Or(leg.Weight, 1))
		if len(d.widen(targets[:1], 1)) > 0 {
			own = append(own, pools...)
		} else {
			failedOver = append(failedOver, pools...)
		}
	}
	if own == nil {
		own = failedOver
	}
	fails := func(m Member) bool { return m.Health != Passing }
	if !slices.ContainsFunc(own, func(p pool) bool { return slices.ContainsFunc(p.members, fails) }) {
		return nil
	}
	return own
}

// widen returns the levels of a leg up to the first with a healthy member. They divide the leg's weight by their sizes.
func (d *division) widen(targets []serviceIn, weight float64) (pools []pool) {
	var levels []level
	for i, target := range targets {
		levels = append(levels, slices.DeleteFunc(d.levels(target, i == 0), func(l level) bool { return l.lost })...)
	}
	total := 0
	for _, l := range levels {
		if members := slices.Concat(l.usable, l.resort); len(members) > 0 {
			pools, total = append(pools, pool{members: members}), total+len(members)
		}
		if len(l.usable) > 0 {
			break
		}
	}
	for i := range pools {
		pools[i].share = weight * float64(len(pools[i].members)) / float64(total)
	}
	return pools
}

// lastKnownBelowThreshold returns the further pools of a lost target whose healthy members are too few.
func (d *division) lastKnownBelowThreshold(target serviceIn) (pools []pool) {
	healthy := func(l level) bool { return len(l.usable) > 0 }
	for _, first := range []bool{true, false} {
		levels := d.levels(target, first)
		if !slices.ContainsFunc(levels, healthy) || slices.ContainsFunc(levels, func(l level) bool { return healthy(l) && d.enough(l) }) {
			continue
		}
		for _, l := range levels[:slices.IndexFunc(levels, healthy)+1] {
			if len(l.resort) > 0 {
				pools = append(pools, pool{members: slices.Concat(l.usable, l.resort)})
			}
		}
	}
	return pools
}

// standing is what a target means for the threshold.
type standing struct {
	takes   [2]bool // as the first target of a leg, and as a failover target
	failing bool    // LastResort allows some of its members
	lost    bool    // a leg keeps its weight only while its own target counts, and then also widens to its failover targets
}

// stand returns the standing of a target. It is the same for all targets if there is no threshold.
func (d division) stand(of serviceIn, k knowledge) (s standing) {
	if d.lastResort == "" || d.lastResortBelow == 0 {
		return s
	}
	d.look, d.used = func(serviceIn) knowledge { return k }, nil
	s.lost = k.lost
	for i, first := range []bool{true, false} {
		for _, l := range d.levels(of, first) {
			s.takes[i], s.failing = s.takes[i] || d.takes(l), s.failing || len(l.resort) > 0
		}
	}
	return s
}
