package model

import (
	"cmp"
	"slices"
	"time"
)

// This file divides the traffic of a steered name by the rules of docs/reference/steering.md, for an agent whose knowledge is given.

// knowledge is what an agent has of a service in one datacenter.
type knowledge struct {
	service
	unknown bool // the agent has nothing, or only what is older than MaxStale
	tooOld  bool
	lost    bool
	// exemption permits this knowledge; optional.
	exemption Exemption
}

// division is the question of one agent, and what the agent knows.
type division struct {
	settings
	agent   Agent
	first   Target
	spelled bool
	now     time.Duration
	nearest []Datacenter // all datacenters, the own one first
	look    func(serviceIn) knowledge
	used    []Rule // the parts of the rules that made a difference
}

// pool is a set of members from which an A reply may be drawn.
type pool struct {
	members []Member
	share   float64
}

// outcome says which answers are right.
type outcome struct {
	pools []pool
	// fallback reports that nothing is healthy. The rules then say which instances are answered, and leave their shares open.
	fallback bool
	failed   bool
	// cold has the members that may still warm up. Their shares are smaller than the pools say.
	cold addrs
	settings
}

// level is the members of one level of a leg.
type level struct {
	usable, drained, resort, drainedResort []Member
	counted, registered                    int // counted leaves out what is drained or in maintenance
	lost                                   bool
}

// divide returns the outcome. It looks only at the targets that matter.
func (d *division) divide() outcome {
	legs := d.split
	if len(legs) == 0 || d.spelled {
		legs = []Leg{{Weight: 1}}
	}
	if len(legs) == 1 {
		return d.among(legs)
	}
	d.used = append(d.used, splitRule)
	if out := d.among(legs); len(out.pools) > 0 || out.failed {
		return out
	}
	return d.among([]Leg{{Weight: 1}}) // no leg has anything to answer
}

// among divides the traffic among legs.
func (d *division) among(legs []Leg) outcome {
	for _, reserve := range []bool{false, true} { // the legs without a weight are the reserve
		group := slices.DeleteFunc(slices.Clone(legs), func(l Leg) bool { return (l.Weight == 0) != reserve })
		if usable := slices.DeleteFunc(slices.Clone(group), d.unusable); len(usable) > 0 {
			group = usable
		}
		var pools []pool
		for _, l := range group {
			for _, p := range d.spill(l) {
				pools = append(pools, pool{p.members, p.share * cmp.Or(l.Weight, 1)})
			}
		}
		if len(pools) > 0 {
			if wider := d.belowThreshold(legs, group); wider != nil {
				pools, d.used = wider, append(d.used, thresholdRule)
			}
			return outcome{pools: pools, settings: d.settings}
		}
	}
	return d.fallBack(legs)
}

// unusable reports whether a leg's own target takes no traffic. Its failover does not count.
func (d *division) unusable(leg Leg) bool {
	return !slices.ContainsFunc(d.levels(d.targets(leg)[0], true), func(l level) bool { return d.keeps(l) > 0 })
}

// targets returns a leg's own target, and then those of the failover.
func (d *division) targets(l Leg) []serviceIn {
	list := []serviceIn{{cmp.Or(l.Service, d.first.Service), d.first.DC}}
	for dc := range Datacenters {
		if dc.String() == l.Datacenter {
			list[0].dc = dc
		}
	}
	if d.spelled || (d.inherited && d.first.Tag != "") {
		return list
	}
	for _, name := range d.failover {
		for _, dc := range d.nearest {
			next := serviceIn{list[0].name, dc}
			if (name == "nearest" || name == dc.String()) && !slices.Contains(list, next) {
				list = append(list, next)
			}
		}
	}
	return list
}

// rank returns the number of the level in which the agent sees a member of a leg's own target.
func (d *division) rank(m Member, dc Datacenter) int {
	local, region := dc == d.agent.DC, m.Region == d.agent.Region
	near := []bool{local && m.Node == d.agent.Name, (local || region) && m.Zone == d.agent.Zone, region, true}
	from := slices.Index([]string{"node", "zone", "region", ""}, d.prefer)
	return from + slices.Index(near[from:], true)
}

// levels returns the levels of a target. A failover target is one level.
func (d *division) levels(of serviceIn, first bool) []level {
	k := d.look(of)
	if k.unknown {
		return nil
	}
	levels := make([]level, 4)
	for _, m := range k.members {
		if cmp.Or(d.first.Tag, m.Tag) != m.Tag {
			continue
		}
		l := &levels[0]
		if first {
			l = &levels[d.rank(m, of.dc)]
		}
		drained := slices.ContainsFunc(k.drains, func(o Drain) bool { return d.now < o.Until && o.covers(m) && !(o.whole() && d.spelled) })
		l.lost = k.lost
		l.registered++
		if !drained && m.Health != Maintenance {
			l.counted++
		}
		resort := (m.Health == Unreachable && d.lastResort != "") || (m.Health == Critical && d.lastResort == "critical")
		switch {
		case m.Health == Passing && drained:
			l.drained = append(l.drained, m)
			d.used = append(d.used, drainRule)
		case m.Health == Passing:
			l.usable = append(l.usable, m)
		case resort && drained:
			l.drainedResort = append(l.drainedResort, m)
		case resort:
			l.resort = append(l.resort, m)
		}
	}
	return levels
}

// keeps returns the part of the traffic that a level does not pass on.
func (d *division) keeps(l level) float64 {
	healthy, part := float64(len(l.usable)), 1.0
	if healthy == 0 || l.lost {
		return 0
	}
	if d.spillBelow > 0 {
		part = min(part, 100*healthy/float64(l.counted*d.spillBelow))
	}
	if !d.enough(l) {
		part = min(part, 100*healthy/float64(l.counted*d.lastResortBelow))
	}
	if d.minHealthy > 0 {
		part = min(part, healthy/float64(min(d.minHealthy, l.registered)))
	}
	return part
}

// spill returns the levels of a leg that get a share. The shares add up to 1.
func (d *division) spill(leg Leg) (pools []pool) {
	left := 1.0
	for i, target := range d.targets(leg) {
		for _, l := range d.levels(target, i == 0) {
			part := left * d.keeps(l)
			if part == 0 {
				continue
			}
			pools, left = append(pools, pool{l.usable, part}), left-part
			if left > 0 {
				d.used = append(d.used, spillRule)
			}
			if i > 0 {
				d.used = append(d.used, failoverRule)
			} else if d.prefer != "" {
				d.used = append(d.used, preferRule)
			}
		}
		if left == 0 {
			break
		}
	}
	for i := range pools {
		pools[i].share /= 1 - left
	}
	return pools
}

// fallback is a kind of members that is answered if there is no better one.
type fallback struct {
	rule Rule
	of   func(level) []Member
}

// lastKnownStep is the position in fallbacks of the healthy members of a lost datacenter.
const lastKnownStep = 1

// fallbacks returns the kinds in their order.
func fallbacks() []fallback {
	return []fallback{
		{drainedRule, func(l level) []Member { return only(!l.lost, l.drained) }},
		{lastKnownRule, func(l level) []Member { return l.usable }},
		{lastKnownRule, func(l level) []Member { return l.drained }},
		{resortRule, func(l level) []Member { return only(!l.lost, l.resort) }},
		{resortRule, func(l level) []Member { return only(!l.lost, l.drainedResort) }},
		{resortRule, func(l level) []Member { return l.resort }},
		{resortRule, func(l level) []Member { return l.drainedResort }},
	}
}

// weigh reports whether a target keeps only a part of its traffic, as the first of a leg and as a failover target. The
// weakness grows the less the target has to offer.
func (d division) weigh(of serviceIn, k knowledge) (spills [2]bool, weakness int) {
	d.look, d.used = func(serviceIn) knowledge { return k }, nil
	var most [2]float64
	var whole []level
	for i, first := range []bool{true, false} {
		whole = d.levels(of, first)
		for _, l := range whole {
			most[i] = max(most[i], d.keeps(l))
		}
		spills[i] = most[i] > 0 && most[i] < 1
	}
	steps := fallbacks()
	switch {
	case k.unknown:
		return spills, len(steps) + 2
	case most[0] > 0:
		return spills, 0
	}
	if i := slices.IndexFunc(steps, func(f fallback) bool { return len(f.of(whole[0])) > 0 }); i >= 0 {
		return spills, i + 1
	}
	return spills, len(steps) + 1
}

// fallBack returns the outcome for a name without a usable instance.
func (d *division) fallBack(legs []Leg) outcome {
	out := outcome{fallback: true, settings: d.settings}
	for n, step := range fallbacks() {
		for _, leg := range legs {
			for _, target := range d.targets(leg) {
				out.failed = out.failed || d.look(target).unknown
				for _, l := range slices.Concat(d.levels(target, true), d.levels(target, false)) {
					if members := step.of(l); len(members) > 0 {
						out.pools = append(out.pools, pool{members: members})
					}
				}
				if n == lastKnownStep {
					out.pools = append(out.pools, d.lastKnownBelowThreshold(target)...)
				}
			}
		}
		if len(out.pools) > 0 {
			d.used, out.failed = append(d.used, step.rule), false
			break
		}
	}
	return out
}

func only(condition bool, members []Member) []Member {
	if !condition {
		return nil
	}
	return members
}
