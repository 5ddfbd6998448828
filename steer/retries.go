package steer

import (
	"cmp"
	"slices"

	"consul.internal/model/catalog"
)

// Retries returns the instances to try after all instances that get traffic have failed. The groups are in order of preference:
// farther locality levels, failover targets, split legs with weight 0, and then drained instances in the same order. Share values
// are relative to their group.
func (c *Choice) Retries() (groups [][]Share) {
	if len(c.Used) == 0 {
		return nil
	}
	seen := map[*catalog.Instance]bool{}
	for _, s := range c.Shares(true) {
		seen[s.Instance] = true
	}
	next := *c
	for _, next.Resort = range c.Resort.retried() {
		for _, l := range next.allLevels() {
			var group []Share
			for n, part := range c.parts(&l, true) {
				if i := l.Instances[n]; !seen[i] {
					seen[i], group = true, append(group, Share{&c.Targets[l.Target], i, part, &l})
				}
			}
			if group != nil {
				groups = append(groups, group)
			}
		}
	}
	return groups
}

// retried returns r and, if it differs, its variant for drained instances, such as ResortLostDrained for ResortLost.
func (r Resort) retried() []Resort {
	if r == ResortBelow {
		return []Resort{r, ResortDrained}
	}
	return slices.Compact([]Resort{r, r | 1})
}

// allLevels returns the locality levels of all targets under c.Resort, most preferred first. It includes levels that get no
// traffic.
func (c *Choice) allLevels() []Level {
	var active, idle []Level
	list := &active
	for n, instances := range c.answering() {
		t := &c.Targets[n]
		first := n == 0 || t.Leg != c.Targets[n-1].Leg
		if first && t.Weight > 0 {
			list = &active
		} else if first {
			list = &idle
		}
		for _, l := range c.Policy.levels(t, instances, first) {
			l.Target = n
			*list = append(*list, l)
		}
	}
	byPlace := func(a, b Level) int { return cmp.Compare(a.Place, b.Place) }
	slices.SortStableFunc(active, byPlace)
	slices.SortStableFunc(idle, byPlace)
	return append(active, idle...)
}
