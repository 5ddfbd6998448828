package steer

import (
	"cmp"
	"math"
	"slices"
	"time"

	"consul.internal/model/catalog"
)

// Candidates are the instances that a prepared query has found, before drains and the traffic policy are applied. They do not
// depend on the client or the time, so an agent can cache them and choose anew for each request. They are immutable.
type Candidates struct {
	Policy *catalog.Policy `cbor:",omitempty"` // the service's policy, as reduced by QueryPolicy
	Sites  []Site          // the query's local datacenter, then its failover datacenters
	Sorted bool            `cbor:",omitempty"` // the query's Near has sorted the instances of the first site
}

// Site is what a prepared query has found in one datacenter.
type Site struct {
	Datacenter string
	Instances  []*catalog.Instance // healthy instances, including drained ones
	Failing    []Other             `cbor:",omitempty"` // unhealthy instances, needed only if the policy spills traffic; Drained is not set
	Drains     []*catalog.Drain    `cbor:",omitempty"`
	Lost       bool                `cbor:",omitempty"`
}

// QueryPolicy returns the part of a policy that prepared queries obey, or nil if there is none.
func QueryPolicy(p *catalog.Policy) *catalog.Policy {
	if p == nil || (!p.Weighted && p.Answers == 0 && p.Prefer == "" && p.Warmup == 0) {
		return nil
	}
	out := &catalog.Policy{Weighted: p.Weighted, Answers: p.Answers, Prefer: p.Prefer, Warmup: p.Warmup}
	if p.Prefer != "" { // Queries spill only within a datacenter. Without Prefer there is just one locality level, so nothing can spill.
		out.SpillBelow, out.MinHealthy = p.SpillBelow, p.MinHealthy
	}
	return out
}

// Fill adds the instances of s to t, and the drains that have not ended.
func (s *Site) Fill(t *Target, now time.Time) {
	t.Drains = InEffect(s.Drains, now, false)
	for _, i := range s.Instances {
		t.Add(i, Healthy)
	}
	for _, o := range s.Failing {
		t.Add(o.Instance, o.Health)
	}
}

// AddFailover appends to c.Sites each failover target in choice.Targets that has usable instances. Drained instances count as
// usable, because their drain may end.
func (c *Candidates) AddFailover(choice *Choice) {
	for n, t := range choice.Targets {
		s := Site{Datacenter: t.Datacenter, Instances: slices.Clone(t.Instances), Drains: t.Drains, Lost: t.Lost}
		for _, o := range t.Others {
			s.Instances = append(s.Instances, o.Instance)
		}
		if n > 0 && len(s.Instances) > 0 && (!t.Lost || slices.Contains(choice.used, n)) {
			c.Sites = append(c.Sites, s)
		}
	}
}

// Steered reports whether a traffic policy or a drain may apply to any of the instances.
func (c *Candidates) Steered() bool {
	return slices.ContainsFunc(c.Sites, func(s Site) bool { return len(s.Instances) > 0 && (c.Policy != nil || len(s.Drains) > 0) })
}

// Choose picks the datacenter that answers, considering drains but not the traffic policy. It then applies the policy within that
// datacenter.
//
// sorted reports whether the instances are ordered by distance. In that case nothing is random: the first non-empty locality level
// answers, and weights are ignored.
func (c *Candidates) Choose(client Client, now time.Time) (_ Choice, sorted bool) {
	targets := make([]Target, len(c.Sites))
	for n, s := range c.Sites {
		targets[n] = Target{Datacenter: s.Datacenter, Weight: 1, Lost: s.Lost}
		s.Fill(&targets[n], now)
	}
	p := Policy{Client: client, Now: now}
	plain := Choose(p, targets)
	if len(plain.used) == 0 {
		return plain, false
	}
	sorted = c.Sorted && plain.used[0] == 0
	if p.Traffic = c.Policy; p.Traffic == nil {
		return plain, sorted
	}
	if sorted {
		p.Traffic = &catalog.Policy{Prefer: c.Policy.Prefer, Answers: c.Policy.AnswerCount()}
	}
	for n := range targets {
		if n != plain.used[0] {
			targets[n].Instances, targets[n].Others = nil, nil
		}
	}
	return Choose(p, targets), sorted
}

// Draw picks a locality level for a client, and returns the level's datacenter and all its instances. An instance comes first with
// the same probability that it has in a single-address DNS reply. random must return numbers in [0, 1).
func (c *Candidates) Draw(client Client, now time.Time, random func() float64) (datacenter string, _ []*catalog.Instance) {
	choice, sorted := c.Choose(client, now)
	switch {
	case len(choice.Used) == 0:
		return "", nil
	case sorted || c.Policy == nil:
		return choice.Used[0].Datacenter, choice.Used[0].Instances
	}
	var level Level
	rest := random()
	for _, l := range choice.Levels {
		if l.Share > 0 && rest >= 0 {
			level, rest = l, rest-l.Share
		}
	}
	times := map[*catalog.Instance]float64{} // weighted shuffle: sort by random times, as in Picker.best
	for n, part := range choice.parts(&level, c.Policy.Weighted) {
		times[level.Instances[n]] = -math.Log(random()) / part
	}
	byTime := func(a, b *catalog.Instance) int { return cmp.Compare(times[a], times[b]) }
	return choice.Used[0].Datacenter, slices.SortedFunc(slices.Values(level.Instances), byTime)
}
