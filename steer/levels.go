package steer

import (
	"slices"

	"consul.internal/model/catalog"
)

// Place identifies a locality level by its distance from the client.
type Place uint8

// The places, in the order in which traffic reaches them.
const (
	OwnNode Place = iota
	OwnZone
	OwnRegion
	Rest     // the rest of the target's datacenter
	Failover // one failover target
)

func (p Place) String() string { return Sources()[p] }

// Sources returns all possible results of Choice.Source. The names of the Place values come first, in order.
func Sources() [8]string {
	return [...]string{"node", "zone", "region", "datacenter", "failover", "drained", "lost", LastResort}
}

// LastResort is the Choice.Source of instances that fail their checks.
const LastResort = "last_resort"

// Level is a locality level: the instances of one target that are equally near to the client.
type Level struct {
	Target    int // position in Choice.Targets
	Place     Place
	Instances []*catalog.Instance // instances eligible for traffic

	Healthy    int     // instances that are healthy and not drained
	Counted    int     // instances that are neither drained nor in maintenance
	Registered int     // all instances
	Keeps      float64 // fraction of the incoming traffic that does not spill to the next level
	Share      float64 // fraction of the name's total traffic
}

// Source returns the metrics label for traffic that goes to l. It is the name of l.Place, or "drained", "lost" or "last_resort" if
// fallback instances are in use.
func (c *Choice) Source(l *Level) string {
	if c.Resort == ResortNone {
		return l.Place.String()
	}
	return [...]string{"", "drained", "lost", "lost", LastResort, LastResort, LastResort}[c.Resort]
}

// rank orders the legs of a split by preference. Only the legs with the lowest rank get traffic.
type rank uint8

const (
	rankOwn      rank = iota // the leg's first target has an instance
	rankFailover             // only a failover target has an instance
	rankIdleOwn              // like rankOwn, but the leg has weight 0
	rankIdleFailover
	rankEmpty
)

// leg is the result of dividing the traffic within one leg of a split. The shares of its levels add up to 1, unless it has no
// eligible instance.
type leg struct {
	first, reached int // indexes in Choice.Targets of the leg's first target, and of the last target that traffic reaches
	weight         float64
	rank           rank
	levels         []Level
}

// divide computes c.Levels and c.Used from the instances that c.Resort allows.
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
			c.matters[n] = l.rank == best || best != rankOwn || c.Policy.Fixed || (n == l.first && c.Targets[n].Weight > 0)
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

// leg divides the traffic of the leg that consists of c.Targets[first:end].
func (c *Choice) leg(first, end int, answering [][]*catalog.Instance) leg {
	l := leg{first: first, weight: c.Targets[first].Weight}
	reach, kept := 1.0, 0.0
	var seen map[*catalog.Instance]bool
	for n := first; n < end && reach > 0; n++ {
		if c.Resort == ResortBelow && !c.open[n] {
			continue
		}
		l.reached = n
		t, instances := &c.Targets[n], answering[n]
		if kept > 0 && !c.Policy.All { // subsets may overlap, so skip instances that an earlier level already has
			seen = l.instances(seen)
			rest := t.only(func(i *catalog.Instance) bool { return !seen[i] })
			t, instances = &rest, slices.DeleteFunc(slices.Clone(instances), func(i *catalog.Instance) bool { return seen[i] })
		}
		for _, level := range c.Policy.levels(t, instances, n == first) {
			level.Target = n
			if c.Resort != ResortNone {
				level.Keeps = min(1, float64(len(level.Instances)))
			}
			switch {
			case c.Policy.All:
				level.Share = float64(len(level.Instances))
			case c.Resort == ResortBelow: // the levels up to the first healthy instance share the traffic by their sizes
				level.Share = reach * float64(len(level.Instances))
				if level.Healthy > 0 && len(level.Instances) > 0 {
					reach = 0
				}
			default:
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

// use fills c.Used with the targets and instances that get traffic.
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

// levels groups a target's instances into locality levels, omitting levels without any registered instance. first is false for a
// failover target, which forms a single level.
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
		l.Healthy++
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

// keeps returns the fraction of its traffic that l keeps, given its number of healthy instances. The rest spills to the next level.
func (l *Level) keeps(p *catalog.Policy) float64 {
	healthy := float64(len(l.Instances))
	k := min(1, healthy)
	if below := max(p.SpillBelow, threshold(p)); below > 0 && l.Counted > 0 {
		k = min(k, 100*healthy/float64(l.Counted*below))
	}
	if p.MinHealthy > 0 {
		k = min(k, healthy/float64(min(p.MinHealthy, l.Registered)))
	}
	return k
}

// place returns the locality level of an instance, as seen from this client. Zones in different datacenters match only if their
// regions match too, because many datacenters have a zone "a".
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
	case prefer != catalog.PreferRegion && same(own.Zone, at.Zone) && (region || (home && (own.Region == "" || at.Region == ""))):
		return OwnZone
	case region:
		return OwnRegion
	}
	return Rest
}
