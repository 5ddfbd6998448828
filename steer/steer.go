package steer

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// Policy says how a name uses its targets. The zero Policy is a failover: the first target that has
// instances answers.
type Policy struct {
	Traffic *catalog.Policy // nil if the name has none
	Client  Client
	Now     time.Time
	All     bool // use every target that has instances; ignores Traffic except for LastResort, LastResortBelow and MaxStale
	Adopt   bool // if Traffic is nil, use the policy of the first target that has one
	// Fixed makes a leg without healthy instances try its failover targets before its traffic goes to the other legs of the split.
	// This is how Consul's service splitters behave.
	Fixed bool
}

// Client says where a lookup comes from. Unknown fields are empty.
type Client struct {
	Datacenter, Node string
	Locality         catalog.Locality
}

// Choice is the result of dividing a name's traffic among its targets.
type Choice struct {
	Policy  Policy   // the policy that was applied
	Targets []Target // the targets that were considered, in order
	// Used lists the targets that get traffic, in order, each with only the instances that get traffic. It is empty if there is no
	// usable instance.
	Used    []Target
	Levels  []Level // the locality levels that were considered, including those that get no traffic
	Resort  Resort
	Unsplit bool      // no leg of the split has an instance, so the whole service is used instead
	Stale   bool      // the outcome rests on data that may be outdated
	Until   time.Time // when the outcome expires even if the targets do not change; zero for never
	// Err is set if no target is used and some target could not be looked up. The name may have instances, so the caller must not
	// report it as empty.
	Err error

	used    []int  // positions of Used in Targets
	matters []bool // for each target, whether a change in its instances could change the outcome

	open     []bool // under ResortBelow: for each target, whether it may get traffic
	openLost bool   // under ResortBelow: the instances are the last known ones of a lost datacenter
}

// HasRegistered reports whether any instance matches the name, healthy or not.
func (c *Choice) HasRegistered() bool {
	return slices.ContainsFunc(c.Targets, func(t Target) bool { return len(t.Instances)+len(t.Others) > 0 })
}

// Resort is a fallback tier: it says which class of instances gets the traffic. A tier is used only if no target has an instance in
// an earlier tier.
type Resort uint8

// Values of Resort, in the order in which they are tried.
const (
	ResortNone        Resort = iota // healthy instances
	ResortDrained                   // healthy instances that are drained
	ResortLost                      // the last known instances of a lost datacenter
	ResortLostDrained               // like ResortLost, but drained
	ResortLast                      // failing instances that the policy's LastResort allows
	ResortLastDrained               // like ResortLast, but drained

	// ResortBelow is not a tier of its own. It replaces ResortNone or ResortLost if too few instances are healthy, and adds the failing
	// instances that LastResort allows; see applyThreshold.
	ResortBelow
)

// Choose applies a policy to the targets of a name. It skips targets in lost datacenters if any other target has an instance.
// Otherwise it uses the lost target with the most recent data.
func Choose(p Policy, targets []Target) Choice {
	for i := range targets {
		p.adopt(&targets[i])
	}
	if p.All && p.Traffic != nil {
		p.Traffic = &catalog.Policy{LastResort: p.Traffic.LastResort, LastResortBelow: p.Traffic.LastResortBelow, MaxStale: p.Traffic.MaxStale}
	}
	c := Choice{Policy: p, Targets: targets}
	if slices.ContainsFunc(targets, func(t Target) bool { return p.maxStale(&t) > 0 }) {
		c.Targets = make([]Target, len(targets))
		for i, t := range targets {
			c.Targets[i] = p.unlessTooOld(t)
		}
	}
	for c.divide(); len(c.Used) == 0 && c.Resort < ResortLastDrained; c.divide() {
		c.Resort++
	}
	if len(c.Used) == 0 {
		c.Resort = ResortNone
	}
	c.applyThreshold()
	for i, t := range c.Targets {
		c.Stale = c.Stale || (t.State != Current && c.dependsOn(i))
		if c.used == nil && c.Err == nil && t.State == Unknown {
			c.Err = t.Err
		}
	}
	c.findEnd()
	return c
}

// HasHealthy reports whether traffic goes to a healthy instance that is neither drained nor in a lost datacenter.
func (c *Choice) HasHealthy() bool {
	return len(c.Used) > 0 && (c.Resort == ResortNone || (c.Resort == ResortBelow && !c.openLost))
}

// Steered reports whether a policy or a drain applies to the name.
func (c *Choice) Steered() bool {
	return c.Policy.Traffic != nil || slices.ContainsFunc(c.Targets, func(t Target) bool { return len(t.Drains) > 0 })
}

// Only restricts c to the instances that satisfy the predicate, such as those with an IPv6 address, and divides the traffic again.
// It adds no targets and keeps c.Resort. For example, while there are healthy IPv4 instances, an AAAA query never fails over to a
// standby datacenter or to failing instances.
func (c Choice) Only(has func(*Target, *catalog.Instance) bool) Choice {
	targets := slices.Clone(c.Targets)
	for n := range targets {
		used := slices.Contains(c.used, n)
		targets[n] = targets[n].only(func(i *catalog.Instance) bool { return used && has(&c.Targets[n], i) })
	}
	c.Targets = targets
	c.divide()
	return c
}

func (p *Policy) adopt(t *Target) {
	if p.Adopt {
		p.Traffic = cmp.Or(p.Traffic, t.Policy)
	}
}

// traffic returns the traffic policy, which is empty if the name has none.
func (p *Policy) traffic() (t catalog.Policy) {
	if p.Traffic != nil {
		t = *p.Traffic
	}
	return t
}

// maxStale returns the limit on the age of a stale target, or 0.
func (p *Policy) maxStale(t *Target) time.Duration {
	if t.State != Stale {
		return 0
	}
	limit := p.traffic().MaxStale
	return min(cmp.Or(limit, t.MaxStale), cmp.Or(t.MaxStale, limit))
}

// unlessTooOld returns t, or an unknown target if t is older than MaxStale.
func (p *Policy) unlessTooOld(t Target) Target {
	if limit := p.maxStale(&t); limit > 0 && (t.Age > limit || t.Age >= boottime.UnknownAge) {
		t.State, t.Instances, t.Others = Unknown, nil, nil
		t.Err = fault.Newf(fault.Unavailable, "this agent's data for %s in %s is older than the MaxStale of its traffic-policy (%s)",
			t.Service, t.Datacenter, limit)
	}
	return t
}

// dependsOn reports whether a change in the instances of target i could change the outcome.
func (c *Choice) dependsOn(i int) bool {
	switch {
	case c.Policy.All || c.used == nil || slices.Contains(c.used, i):
		return true
	case c.Targets[i].Lost:
		return false
	}
	return c.matters[i] || c.Resort != ResortNone
}

// findEnd sets c.Until to the earliest time at which a drain ends, stale data exceed MaxStale, or a warmup weight grows.
func (c *Choice) findEnd() {
	p := &c.Policy
	end := func(t time.Time) {
		if c.Until.IsZero() || t.Before(c.Until) {
			c.Until = t
		}
	}
	for _, t := range c.Targets {
		for _, d := range t.Drains {
			end(d.Until)
		}
		if limit := p.maxStale(&t); limit > 0 {
			end(p.Now.Add(limit - t.Age))
		}
	}
	for _, t := range c.Used {
		if p.traffic().Warmup > 0 && slices.ContainsFunc(t.Instances, func(i *catalog.Instance) bool { return p.Warmth(i) < 1 }) {
			end(p.stepEnd())
		}
	}
}

// answering returns, for each target, the instances that are eligible under c.Resort.
func (c *Choice) answering() [][]*catalog.Instance {
	if c.Resort == ResortBelow {
		return c.widened()
	}
	lost := c.Resort == ResortLost || c.Resort == ResortLostDrained
	if c.Resort >= ResortLast { // use a lost datacenter's failing instances only if no other datacenter has any
		lost = !slices.ContainsFunc(c.Targets, func(t Target) bool { return !t.Lost && slices.ContainsFunc(t.Others, c.lastResort) })
	}
	out := make([][]*catalog.Instance, len(c.Targets))
	for n, t := range c.Targets {
		switch {
		case t.Lost != lost:
		case c.Resort == ResortNone || c.Resort == ResortLost:
			out[n] = t.Instances
		default:
			for _, o := range t.Others {
				if c.admits(o) {
					out[n] = append(out[n], o.Instance)
				}
			}
		}
	}
	if lost {
		best := c.mostRecent(out)
		for n := range out {
			if !slices.Contains(best, n) {
				out[n] = nil
			}
		}
	}
	return out
}

// admits reports whether an unhealthy or drained instance is eligible under c.Resort.
func (c *Choice) admits(o Other) bool {
	if c.Resort < ResortLast {
		return o.Health == Healthy
	}
	return o.Drained == (c.Resort == ResortLastDrained) && c.lastResort(o)
}

// lastResort reports whether the policy's LastResort setting allows o.
func (c *Choice) lastResort(o Other) bool {
	last := c.Policy.traffic().LastResort
	return (o.Health == Unreachable && last != "") || (o.Health == Failing && last == catalog.ResortCritical)
}

// mostRecent returns the index of the target with the most recent data, ignoring targets without instances. If several targets are
// Current, it returns the first or, with Policy.All, all of them.
func (c *Choice) mostRecent(instances [][]*catalog.Instance) []int {
	var best []int
	for i, t := range c.Targets {
		switch {
		case len(instances[i]) == 0:
		case best == nil:
			best = []int{i}
		case c.Targets[best[0]].State == Current:
			if c.Policy.All && t.State == Current {
				best = append(best, i)
			}
		case t.State == Current, t.LastCurrent.After(c.Targets[best[0]].LastCurrent):
			best = []int{i}
		}
	}
	return best
}
