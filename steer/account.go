package steer

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"consul.internal/model/catalog"
)

// Account shows each step of a choice, for people. Weights and shares are parts of 1.
type Account struct {
	Policy   *catalog.Policy `json:",omitempty"`
	Client   Client
	Services []catalog.Target // those whose policy, resolver or drains the account can show
	Redirect *catalog.Target  `json:",omitempty"` // that of the queried service; the caller sets it
	Drains   []DrainAccount   `json:",omitempty"`
	Resort   string           `json:",omitempty"` // what answers if no healthy instance does
	Legs     []LegAccount     `json:",omitempty"`
}

// DrainAccount is a drain that covers an instance of a target.
type DrainAccount struct {
	Datacenter string
	catalog.Drain
	Nodes []string `json:"-"` // of the instances that it covers
}

// LegAccount says what a leg is meant to get, and what it gets.
type LegAccount struct {
	Weight, Share float64
	Why           string
	Targets       []TargetAccount
}

// TargetAccount is a target with those of its levels that were considered.
type TargetAccount struct {
	Reason
	Levels []LevelAccount `json:",omitempty"`
}

// LevelAccount is a Level with numbers in place of its instances.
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
			if c.Resort != ResortNone && c.Resort != ResortLost {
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

// AddService adds a service to a.Services.
func (a *Account) AddService(datacenter, service string) {
	if t := (catalog.Target{Service: service, Datacenter: datacenter}); !slices.Contains(a.Services, t) {
		a.Services = append(a.Services, t)
	}
}

// AddDrains adds those drains of a datacenter that cover one of the instances.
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
	}[r]
}
