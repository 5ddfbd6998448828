package steer

import (
	"slices"

	"consul.internal/model/catalog"
)

// This file applies LastResortBelow, the panic threshold.
//
// When a check fails nearly everywhere, the few instances that pass it must not get the whole load.
// A level below the threshold therefore passes on a share of its traffic, as with SpillBelow.
// If no level that traffic can reach is at or above the threshold, the traffic is divided again under ResortBelow.
// Each leg then uses its levels up to the first one that has a healthy instance, so the answer never loses all healthy instances.
// The healthy instances of these levels share the traffic with those that LastResort allows.
//
// For example, take a threshold of 30 and 1 healthy instance of 10. If a failover target is healthy, it gets two thirds of the
// traffic. Otherwise each of the ten instances gets a tenth.

// threshold returns the LastResortBelow that is in effect, or 0.
func threshold(p *catalog.Policy) int {
	if p == nil || p.LastResort == "" {
		return 0
	}
	return p.LastResortBelow
}

// applyThreshold changes c to ResortBelow if too few instances are healthy, and LastResort allows failing instances to be used.
func (c *Choice) applyThreshold() {
	below := threshold(c.Policy.Traffic)
	if below == 0 || len(c.Used) == 0 || (c.Resort != ResortNone && c.Resort != ResortLost) {
		return
	}
	enough := func(l Level) bool {
		return len(l.Instances) > 0 && 100*l.Healthy >= below*l.Counted && (l.Share > 0 || c.Resort == ResortLost)
	}
	if slices.ContainsFunc(c.Levels, enough) {
		return
	}
	wider := *c
	wider.Resort, wider.open, wider.openLost = ResortBelow, c.openTargets(), c.Resort == ResortLost
	wider.divide()
	if slices.ContainsFunc(wider.Levels, func(l Level) bool { return l.Share > 0 && len(l.Instances) > l.Healthy }) {
		*c = wider
	}
}

// openTargets returns for each target whether it may get traffic under ResortBelow. A leg whose share was redistributed regains it for
// its own target, unless the traffic has already moved on to failover targets or to legs with weight 0.
func (c *Choice) openTargets() []bool {
	own := slices.ContainsFunc(c.Used, func(t Target) bool { return t.Weight > 0 })
	open := make([]bool, len(c.Targets))
	for n, t := range c.Targets {
		if c.Resort == ResortLost {
			open[n] = slices.Contains(c.used, n)
		} else {
			open[n] = (own && t.Weight > 0) || slices.ContainsFunc(c.Used, func(u Target) bool { return u.Leg == t.Leg })
		}
	}
	return open
}

// widened returns, for each target, the instances that are eligible under ResortBelow.
func (c *Choice) widened() [][]*catalog.Instance {
	out := make([][]*catalog.Instance, len(c.Targets))
	for n, t := range c.Targets {
		if t.Lost != c.openLost {
			continue
		}
		out[n] = slices.Clone(t.Instances)
		for _, o := range t.Others {
			if !o.Drained && c.lastResort(o) {
				out[n] = append(out[n], o.Instance)
			}
		}
	}
	return out
}
