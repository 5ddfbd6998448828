package steer

import (
	"cmp"
	"slices"

	"consul.internal/model/catalog"
)

// Retries returns the instances without a share, in the groups in which a client tries them when all with a share have failed:
// further levels, failover targets, legs with the weight 0, and then the drained instances in the same order. The shares
// compare the instances within a group.
func (c *Choice) Retries() (groups [][]Share) {
	if len(c.Used) == 0 {
		return nil
	}
	seen := map[*catalog.Instance]bool{}
	for _, s := range c.Shares(true) {
		seen[s.Instance] = true
	}
	for next := *c; next.Resort <= c.Resort.drained(); next.Resort++ {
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

// drained returns the resort that has the drained instances of r's kind.
func (r Resort) drained() Resort { return r | 1 }

// allLevels returns the levels of all targets for the resort of c, whether traffic reaches them or not, the preferred ones first.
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
