package steer

import (
	"time"

	"consul.internal/model/catalog"
)

// State says how much is known about a target.
type State uint8

// The states of a target.
const (
	Current State = iota // the instances were confirmed within the last two seconds
	Stale                // the instances are the last known ones
	Unknown              // there is no answer; Target.Err says why
)

// Target is one place where a name may lead: a service, or a subset of it, in one datacenter.
type Target struct {
	Datacenter, Service, Subset string

	Instances []*catalog.Instance // the healthy instances that match the name
	State     State
	Age       time.Duration // time since the instances were confirmed
	Err       error         // why the State is Unknown
	// Lost is the Verdict on the datacenter. It is independent of State: a datacenter that has just
	// returned is Current, but still lost.
	Lost bool
	// LastCurrent is when the datacenter was last confirmed. It ranks lost targets.
	LastCurrent time.Time
}

// Policy says how a name uses its targets. The zero Policy is a failover: the first target that has
// instances answers.
type Policy struct {
	All bool // use every target that has instances
}

// Choice is the outcome for a name.
type Choice struct {
	Targets []Target // the targets that were considered, in order
	Used    []Target // the targets whose instances answer, in order; empty if there is no instance
	Stale   bool     // the outcome rests on data that may be outdated
	// Err is set if nothing is used and a target is unknown. The name may have instances, so the
	// caller must not say that it has none.
	Err error

	used []int // positions of Used in Targets
}

// Choose applies a policy to the targets of a name. It passes over lost targets while another one has
// an instance. Otherwise it uses the lost target that was current most recently.
func Choose(p Policy, targets []Target) Choice {
	c := Choice{Targets: targets}
	for i, t := range targets {
		if t.usable() && (p.All || c.used == nil) {
			c.used = append(c.used, i)
		}
	}
	if c.used == nil {
		c.used = mostRecent(p, targets)
	}
	for _, i := range c.used {
		c.Used = append(c.Used, targets[i])
	}
	for i, t := range targets {
		c.Stale = c.Stale || t.State != Current && c.dependsOn(p, i)
		if c.used == nil && c.Err == nil && t.State == Unknown {
			c.Err = t.Err
		}
	}
	return c
}

// dependsOn reports whether other instances at target i could change the outcome.
func (c *Choice) dependsOn(p Policy, i int) bool {
	switch {
	case p.All || c.used == nil || i == c.used[0]:
		return true
	case c.Targets[i].Lost:
		return false
	}
	return i < c.used[0] || c.Used[0].Lost
}

// usable reports whether t has instances and is not lost.
func (t Target) usable() bool { return len(t.Instances) > 0 && !t.Lost }

// mostRecent returns the position of the target with instances that was current most recently. Of
// several that are current now, it returns the first, or all if the policy says so.
func mostRecent(p Policy, targets []Target) []int {
	var best []int
	for i, t := range targets {
		switch {
		case len(t.Instances) == 0:
		case best == nil:
			best = []int{i}
		case targets[best[0]].State == Current:
			if p.All && t.State == Current {
				best = append(best, i)
			}
		case t.State == Current, t.LastCurrent.After(targets[best[0]].LastCurrent):
			best = []int{i}
		}
	}
	return best
}
