package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// This file has the truth about steered services: their instances, traffic policies and drains.

// AllServices is the name of the policy with the defaults.
const AllServices = "*"

// Steering is the committed state of a datacenter's steered services from a moment on.
type Steering struct {
	At       time.Duration
	Members  map[string][]Member // by service
	Policies map[string]*Policy  // by service, and AllServices
	Drains   []Drain
	// Batch is as in Catalog.
	Batch bool
}

// Member is an instance of a steered service, healthy or not.
type Member struct {
	Addr                          netip.Addr
	Node, Region, Zone, Rack, Tag string
	Weight                        int
	Health                        Health
}

// Health is the state of a member's checks.
type Health string

// Values of Health.
const (
	Passing     Health = "passing"
	Unreachable Health = "unreachable" // only the liveness check of its agent fails
	Critical    Health = "critical"
	Maintenance Health = "maintenance"
)

// Drain takes the members that match all of its fields out of the answers. An empty field matches everything.
type Drain struct {
	Zone, Rack, Service string
	Until               time.Duration
}

func (d Drain) whole() bool { return d.Zone == "" && d.Rack == "" }

func (d Drain) covers(m Member) bool {
	return cmp.Or(d.Zone, m.Zone) == m.Zone && cmp.Or(d.Rack, m.Rack) == m.Rack
}

// Policy is a traffic-policy entry, in the form of its JSON. A nil field is not set.
type Policy struct {
	Weighted, Sticky                *bool     `json:",omitempty"`
	Answers, SpillBelow, MinHealthy *int      `json:",omitempty"`
	LastResortBelow                 *int      `json:",omitempty"`
	Prefer, LastResort              *string   `json:",omitempty"`
	Warmup, MaxStale                *Seconds  `json:",omitempty"`
	Failover                        *[]string `json:",omitempty"`
	Split                           []Leg     `json:",omitempty"`
}

// Leg is a part of a split.
type Leg struct {
	Weight              float64
	Service, Datacenter string `json:",omitempty"`
}

// Seconds is a duration in a Policy.
type Seconds int

// MarshalText returns a text such as "5s".
func (s Seconds) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%ds", s), nil }

// settings are the fields of a service's policy, merged with the defaults.
type settings struct {
	weighted, sticky                bool
	answers, spillBelow, minHealthy int
	lastResortBelow                 int
	prefer, lastResort              string
	warmup, maxStale                time.Duration
	failover                        []string
	inherited                       bool // failover is that of AllServices
	split                           []Leg
}

// field returns the first value that is set.
func field[T any](own, defaults *T) T { return *cmp.Or(own, defaults, new(T)) }

func merge(own, defaults *Policy) settings {
	o, d := field(own, nil), field(defaults, nil)
	s := settings{
		weighted: field(o.Weighted, d.Weighted), sticky: field(o.Sticky, d.Sticky),
		answers: field(o.Answers, d.Answers), spillBelow: field(o.SpillBelow, d.SpillBelow),
		minHealthy: field(o.MinHealthy, d.MinHealthy), lastResortBelow: field(o.LastResortBelow, d.LastResortBelow),
		prefer: field(o.Prefer, d.Prefer), lastResort: field(o.LastResort, d.LastResort),
		warmup: time.Duration(field(o.Warmup, d.Warmup)) * time.Second, maxStale: time.Duration(field(o.MaxStale, d.MaxStale)) * time.Second,
		failover: field(o.Failover, d.Failover), inherited: o.Failover == nil, split: o.Split,
	}
	if s.answers == 0 && (s.weighted || s.sticky) {
		s.answers = 1
	}
	return s
}

// inEffect reports whether any field is turned on.
func (s *settings) inEffect() bool {
	numbers := s.answers + s.spillBelow + s.minHealthy + s.lastResortBelow
	return numbers+len(s.failover)+len(s.split) > 0 || s.prefer+s.lastResort != "" || s.warmup+s.maxStale > 0
}

// service is what a datacenter stores about one steered service.
type service struct {
	members       []Member
	drains        []Drain
	own, defaults *Policy
}

func (s service) equal(o service) bool {
	return s.own == o.own && s.defaults == o.defaults && slices.Equal(s.members, o.members) && slices.Equal(s.drains, o.drains)
}

// mayBeKept reports whether a drain may keep the name of a service without members for the failover of the defaults. Whether it does
// depends on the members that the service had, also under the drains that this one has extended.
func (s service) mayBeKept(now time.Duration) bool {
	active := func(d Drain) bool { return now < d.Until }
	return len(merge(nil, s.defaults).failover) > 0 && slices.ContainsFunc(s.drains, active)
}

// serviceIn identifies a service in a datacenter.
type serviceIn struct {
	name string
	dc   Datacenter
}

// states returns the true states of a steered service over time.
func (j *judge) states(of serviceIn) series[service] {
	if s, ok := j.services[of]; ok {
		return s
	}
	s := newSeries[service]()
	for _, c := range j.Steering[of.dc] {
		next := service{members: c.Members[of.name], own: c.Policies[of.name], defaults: c.Policies[AllServices]}
		next.drains = slices.DeleteFunc(slices.Clone(c.Drains), func(d Drain) bool { return cmp.Or(d.Service, of.name) != of.name })
		if last := s[len(s)-1].value; c.Batch && !last.equal(next) {
			for _, partial := range last.towards(next, c.At) {
				s.put(c.At, partial, service.equal)
			}
		}
		s.put(c.At, next, service.equal)
	}
	j.services[of] = s
	return s
}

// towards returns the states that a batch from s to next may have passed through at a time. Their number doubles with each difference,
// and after a restore nearly everything differs. So the states leave out the drains that have ended, and a new instance on a node
// replaces the former one.
func (s service) towards(next service, at time.Duration) (all []service) {
	running := func(drains []Drain) []Drain {
		return slices.DeleteFunc(slices.Clone(drains), func(d Drain) bool { return d.Until <= at })
	}
	allDrains := blends(running(s.drains), running(next.drains))
	for _, members := range blends(s.members, next.members) {
		crowded := func(m Member) bool {
			return onNode(members, m.Node) > max(onNode(s.members, m.Node), onNode(next.members, m.Node))
		}
		if slices.ContainsFunc(members, crowded) {
			continue
		}
		for _, drains := range allDrains {
			for _, own := range slices.Compact([]*Policy{s.own, next.own}) {
				for _, defaults := range slices.Compact([]*Policy{s.defaults, next.defaults}) {
					all = append(all, service{members, drains, own, defaults})
				}
			}
		}
	}
	return all
}

// onNode counts the members on a node.
func onNode(members []Member, node string) (n int) {
	for _, m := range members {
		if m.Node == node {
			n++
		}
	}
	return n
}

// blends returns the lists that have what a and b share, and any part of the rest.
func blends[T comparable](a, b []T) [][]T {
	all := [][]T{nil}
	for i, item := range slices.Concat(a, b) {
		shared := slices.Contains(a, item) && slices.Contains(b, item)
		if shared && i >= len(a) {
			continue
		}
		var with [][]T
		for _, list := range all {
			with = append(with, append(slices.Clone(list), item))
		}
		if shared {
			all = nil
		}
		all = append(all, with...)
	}
	return all
}
