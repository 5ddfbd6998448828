package steer

import (
	"slices"

	"consul.internal/model/catalog"
)

// Place says which of a leg's levels is meant.
type Place uint8

// The places, in the order in which traffic reaches them.
const (
	OwnNode Place = iota
	OwnZone
	OwnRegion
	Rest     // of the leg's datacenter
	Failover // one failover target
)

func (p Place) String() string { return Sources()[p] }

// Sources returns all results of Choice.Source. The places come first.
func Sources() [8]string {
	return [...]string{"node", "zone", "region", "datacenter", "failover", "drained", "lost", LastResort}
}

// LastResort is the Choice.Source of instances that fail their checks.
const LastResort = "last_resort"

// Level is a group of instances of one target that shares a part of the traffic.
type Level struct {
	Target    int // position in Choice.Targets
	Place     Place
	Instances []*catalog.Instance // those that can answer

	Counted    int     // instances that are neither drained nor in maintenance
	Registered int     // all instances
	Keeps      float64 // the part of what reaches the level that stays there
	Share      float64 // the part of all traffic
}

// Source names what serves a level, as metrics label it: its place, or else "drained", "lost" or "last_resort".
func (c *Choice) Source(l *Level) string {
	if c.Resort == ResortNone {
		return l.Place.String()
	}
	return [...]string{"", "drained", "lost", "lost", LastResort, LastResort}[c.Resort]
}

// rank orders the legs. Only those of the lowest rank get traffic.
type rank uint8

const (
	rankOwn      rank = iota // the leg's first target has an instance
	rankFailover             // only a failover target has one
	rankIdleOwn              // likewise for a leg with the weight 0
	rankIdleFailover
	rankEmpty
)

// leg is the outcome for the targets of one leg. The shares of its levels add up to 1, unless it is empty.
type leg struct {
	first, reached int // positions of the first target, and of the last that traffic reaches
	weight         float64
	rank           rank
	levels         []Level
}

// divide sets the levels and the used targets for the resort of c.
func (c *Choice) divide() {
	answering := c.answering()
	var legs []leg
	best := rankEmpty
	for first := 0; first < len(c.Targets); {
		end := first + 1
		for end < len(c.Targets) && c.Targets[end].Leg == c.Targets[first].Leg {
			end++
		}
		l := c.leg(first, end, answering)
		legs, best, first = append(legs, l), min(best, l.rank), end
	}
	total := 0.0
	for _, l := range legs {
		if l.rank == best {
			total += l.weight
		}
	}
	c.Levels, c.matters = nil, make([]bool, len(c.Targets))
	for _, l := range legs {
		for n := l.first; n <= l.reached; n++ {
			c.matters[n] = l.rank == best || best != rankOwn || c.Policy.Fixed || n == l.first && c.Targets[n].Weight > 0
		}
		for _, level := range l.levels {
			level.Share *= l.weight / total
			if l.rank != best || best == rankEmpty {
				level.Share = 0
			}
			c.Levels = append(c.Levels, level)
		}
	}
	c.use()
}

// leg divides the traffic of the leg that has the targets from first to before end.
func (c *Choice) leg(first, end int, answering [][]*catalog.Instance) leg {
	l := leg{first: first, weight: c.Targets[first].Weight}
	reach, kept := 1.0, 0.0
	var seen map[*catalog.Instance]bool
	for n := first; n < end && reach > 0; n++ {
		l.reached = n
		t, instances := &c.Targets[n], answering[n]
		if kept > 0 && !c.Policy.All { // subsets may overlap, levels do not
			seen = l.instances(seen)
			rest := t.only(func(i *catalog.Instance) bool { return !seen[i] })
			t, instances = &rest, slices.DeleteFunc(slices.Clone(instances), func(i *catalog.Instance) bool { return seen[i] })
		}
		for _, level := range c.Policy.levels(t, instances, n == first) {
			level.Target = n
			if c.Resort != ResortNone {
				level.Keeps = min(1, float64(len(level.Instances)))
			}
			if c.Policy.All {
				level.Share = float64(len(level.Instances))
			} else {
				level.Share = reach * level.Keeps
				reach *= 1 - level.Keeps
			}
			l.levels, kept = append(l.levels, level), kept+level.Share
		}
	}
	if kept == 0 {
		l.rank = rankEmpty
		return l
	}
	for i := range l.levels {
		l.levels[i].Share /= kept
	}
	if len(answering[first]) == 0 && !c.Policy.Fixed {
		l.rank = rankFailover
	}
	if l.weight <= 0 {
		l.weight, l.rank = 1, l.rank+rankIdleOwn
	}
	return l
}

// instances adds the instances of the leg's levels to a set, which may be nil.
func (l *leg) instances(set map[*catalog.Instance]bool) map[*catalog.Instance]bool {
	if set == nil {
		set = map[*catalog.Instance]bool{}
	}
	for _, level := range l.levels {
		for _, i := range level.Instances {
			set[i] = true
		}
	}
	return set
}

// use lists the targets and instances that have a share.
func (c *Choice) use() {
	c.Used, c.used = nil, nil
	for _, l := range c.Levels {
		switch last := len(c.used) - 1; {
		case l.Share == 0:
		case last >= 0 && c.used[last] == l.Target:
			c.Used[last].Instances = slices.Concat(c.Used[last].Instances, l.Instances)
		default:
			t := c.Targets[l.Target]
			t.Instances = l.Instances
			c.Used, c.used = append(c.Used, t), append(c.used, l.Target)
		}
	}
}

// levels groups the instances of a target, which is the first of its leg or a failover target. It leaves out levels in
// which nothing is registered.
func (p *Policy) levels(t *Target, answering []*catalog.Instance, first bool) []Level {
	traffic := p.traffic()
	if t.Nearby && traffic.Prefer == "" {
		traffic.Prefer = catalog.PreferZone
	}
	place := func(*catalog.Instance) Place { return Failover }
	if first {
		place = func(i *catalog.Instance) Place { return p.Client.place(traffic.Prefer, t.Datacenter, i) }
	}
	var all [Failover + 1]Level
	if first && traffic.Prefer != "" {
		for _, i := range answering {
			l := &all[place(i)]
			l.Instances = append(l.Instances, i)
		}
	} else if len(answering) > 0 {
		all[place(answering[0])].Instances = answering
	}
	for _, i := range t.Instances {
		l := &all[place(i)]
		l.Registered++
		l.Counted++
	}
	for _, o := range t.Others {
		l := &all[place(o.Instance)]
		l.Registered++
		if !o.Drained && o.Health != InMaintenance {
			l.Counted++
		}
	}
	var out []Level
	for at, l := range all {
		if l.Registered > 0 {
			l.Place, l.Keeps = Place(at), l.keeps(&traffic)
			out = append(out, l)
		}
	}
	return out
}

// keeps returns the part of the traffic that a level of healthy instances keeps.
func (l *Level) keeps(p *catalog.Policy) float64 {
	healthy := float64(len(l.Instances))
	k := min(1, healthy)
	if p.SpillBelow > 0 && l.Counted > 0 {
		k = min(k, 100*healthy/float64(l.Counted*p.SpillBelow))
	}
	if p.MinHealthy > 0 {
		k = min(k, healthy/float64(min(p.MinHealthy, l.Registered)))
	}
	return k
}

// place returns the level of an instance of a datacenter for this client. Zones of different datacenters are the same only
// if they name the same region, because many datacenters have a zone "a".
func (c *Client) place(prefer catalog.Nearness, datacenter string, i *catalog.Instance) Place {
	if prefer == "" {
		return Rest
	}
	own, at := c.Locality, i.Locality()
	same := func(a, b string) bool { return a != "" && catalog.EqualFold(a, b) }
	home, region := catalog.EqualFold(c.Datacenter, datacenter), same(own.Region, at.Region)
	switch {
	case prefer == catalog.PreferNode && home && same(c.Node, i.Node.Name):
		return OwnNode
	case prefer != catalog.PreferRegion && same(own.Zone, at.Zone) && (region || home && (own.Region == "" || at.Region == "")):
		return OwnZone
	case region:
		return OwnRegion
	}
	return Rest
}
