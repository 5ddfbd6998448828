package steer

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"consul.internal/model/catalog"
)

// Account explains each step of a Choice in human-readable form. Weights and traffic shares are fractions of 1.
type Account struct {
	Policy   *catalog.Policy `json:",omitempty"`
	Client   Client
	Services []catalog.Target // services whose policy, resolver or drains the Account may show
	Redirect *catalog.Target  `json:",omitempty"` // the queried service's redirect; set by the caller
	Drains   []DrainAccount   `json:",omitempty"`
	Resort   string           `json:",omitempty"` // describes the fallback instances in use, if any
	Legs     []LegAccount     `json:",omitempty"`
}

// DrainAccount is a drain that covers an instance of a target.
type DrainAccount struct {
	Datacenter string
	catalog.Drain
	Nodes []string `json:"-"` // nodes of the drained instances
}

// LegAccount shows the configured weight and the actual traffic share of one leg of a split.
type LegAccount struct {
	Weight, Share float64
	Why           string
	Targets       []TargetAccount
}

// TargetAccount describes a target and the locality levels of it that were considered.
type TargetAccount struct {
	Reason
	Levels []LevelAccount `json:",omitempty"`
}

// LevelAccount is a Level with instance counts in place of the instances.
type LevelAccount struct {
	Place            string
	Healthy, Counted int
	Keeps, Share     float64
}

// Account explains the choice.
func (c *Choice) Account() *Account {
	a := &Account{Policy: c.Policy.Traffic, Client: c.Policy.Client, Resort: c.Resort.describe()}
	if c.Unsplit {
		a.Resort = strings.TrimSuffix("the whole service, because no leg of its split has an instance; "+a.Resort, "; ")
	}
	total := 0.0
	for n, reason := range c.Reasons() {
		t := &c.Targets[n]
		a.AddDrains(t.Datacenter, t.Drains, t.Drained())
		if len(t.Instances)+len(t.Others)+len(t.Drains) > 0 {
			a.AddService(t.Datacenter, t.Service)
		}
		if n == 0 || t.Leg != c.Targets[n-1].Leg {
			a.Legs, total = append(a.Legs, LegAccount{Weight: t.Weight}), total+t.Weight
		}
		leg, target := &a.Legs[len(a.Legs)-1], TargetAccount{Reason: reason}
		for _, l := range c.Levels {
			if l.Target != n {
				continue
			}
			healthy := len(l.Instances)
			if c.Resort == ResortBelow {
				healthy = l.Healthy
			} else if c.Resort != ResortNone && c.Resort != ResortLost {
				healthy = 0
			}
			target.Levels = append(target.Levels, LevelAccount{l.Place.String(), healthy, l.Counted, l.Keeps, l.Share})
			leg.Share += l.Share
		}
		leg.Targets = append(leg.Targets, target)
	}
	for n := range a.Legs {
		a.Legs[n].Weight /= cmp.Or(total, 1)
		a.Legs[n].Why = a.Legs[n].why()
	}
	return a
}

// AddService adds a service to a.Services, unless it is already listed.
func (a *Account) AddService(datacenter, service string) {
	if t := (catalog.Target{Service: service, Datacenter: datacenter}); !slices.Contains(a.Services, t) {
		a.Services = append(a.Services, t)
	}
}

// AddDrains adds to a.Drains each drain that covers at least one of the instances.
func (a *Account) AddDrains(datacenter string, drains []*catalog.Drain, instances []*catalog.Instance) {
	for _, d := range drains {
		at := slices.IndexFunc(a.Drains, func(o DrainAccount) bool { return o.ID == d.ID && o.Datacenter == datacenter })
		for _, i := range instances {
			if !d.Covers(i) {
				continue
			}
			if at < 0 {
				at, a.Drains = len(a.Drains), append(a.Drains, DrainAccount{Datacenter: datacenter, Drain: *d})
			}
			a.Drains[at].Nodes = append(a.Drains[at].Nodes, i.Node.Name)
		}
	}
}

func (l *LegAccount) why() string {
	const tolerance = 1e-9
	switch {
	case l.Weight == 0 && l.Share == 0:
		return "its weight is 0, so it waits until no other leg has an instance"
	case l.Share == 0:
		return l.Targets[0].Why
	case math.Abs(l.Share-l.Weight) < tolerance:
		return "it gets what its weight says"
	}
	return "it takes over from legs without a usable instance"
}

func (r Resort) describe() string {
	return [...]string{
		ResortNone:        "",
		ResortDrained:     "drained instances, because no other one is healthy",
		ResortLost:        "the last known instances of a lost datacenter",
		ResortLostDrained: "the last known instances of a lost datacenter, although they are drained",
		ResortLast:        "failing instances, because none is healthy and LastResort allows them",
		ResortLastDrained: "failing instances that are drained, because LastResort finds no others",
		ResortBelow:       "healthy and failing instances, because the healthy percentage is below LastResortBelow",
	}[r]
}
