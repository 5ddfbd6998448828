package configentry

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// Limits of a traffic policy.
const (
	maxLegs      = 32
	maxFailover  = 32
	maxLegWeight = 1_000_000
	maxInstances = 65535 // for Answers and MinHealthy
	maxWarmup    = time.Hour
	minMaxStale  = 2 * time.Second // data counts as stale only after this long
)

func (p *TrafficPolicy) normalize() {
	// A nil list would be encoded as null, which decodes as an unset field.
	if p.Failover != nil && *p.Failover == nil {
		*p.Failover = []string{}
	}
	if p.Split != nil && *p.Split == nil {
		*p.Split = []Leg{}
	}
	for i, dc := range valueOf(p.Failover) {
		if catalog.EqualFold(dc, catalog.Nearest) {
			(*p.Failover)[i] = catalog.Nearest
		}
	}
}

func (p *TrafficPolicy) validate(e *Entry) error {
	if err := checkIntentionName(e.Name); err != nil {
		return fault.Newf(fault.Invalid, "Name: %w", err)
	}
	if p.Everywhere && e.Name != catalog.AllServices {
		return fault.Newf(fault.Invalid, `Everywhere can be set only in the policy "*": a service's own Failover needs no instance`)
	}
	for _, err := range []error{p.checkValues(), p.checkFailover(), p.checkSplit(e.Name), e.checkSingle()} {
		if err != nil {
			return fault.With(fault.Invalid, err)
		}
	}
	return nil
}

func (p *TrafficPolicy) checkValues() error {
	answers, spill, healthy := valueOf(p.Answers), valueOf(p.SpillBelow), valueOf(p.MinHealthy)
	prefer, resort, below := valueOf(p.Prefer), valueOf(p.LastResort), valueOf(p.LastResortBelow)
	warmup, stale := time.Duration(valueOf(p.Warmup)), time.Duration(valueOf(p.MaxStale))
	switch {
	case answers < 0 || answers > maxInstances:
		return fmt.Errorf("Answers is %d: use a number from 1 to %d, or 0 for the default", answers, maxInstances)
	case spill < 0 || spill > 100:
		return fmt.Errorf("SpillBelow is %d: use a percentage from 1 to 100, or 0 to turn it off", spill)
	case healthy < 0 || healthy > maxInstances:
		return fmt.Errorf("MinHealthy is %d: use a number from 1 to %d, or 0 to turn it off", healthy, maxInstances)
	case !slices.Contains([]catalog.Nearness{"", catalog.PreferNode, catalog.PreferZone, catalog.PreferRegion}, prefer):
		return fmt.Errorf(`Prefer is %.64q: use "node", "zone" or "region", or "" to turn it off`, prefer)
	case !slices.Contains([]catalog.LastResort{"", catalog.ResortUnreachable, catalog.ResortCritical}, resort):
		return fmt.Errorf(`LastResort is %.64q: use "unreachable" or "critical", or "" to turn it off`, resort)
	case below < 0 || below > 100:
		return fmt.Errorf("LastResortBelow is %d: use a percentage from 1 to 100, or 0 to turn it off", below)
	case warmup != 0 && (warmup < time.Second || warmup > maxWarmup):
		return fmt.Errorf(`Warmup is %s: use a duration from "1s" to "1h", or "0s" to turn it off`, warmup)
	case stale != 0 && stale < minMaxStale:
		return fmt.Errorf(`MaxStale is %s, but no answer is stale before %s: use a longer duration, or "0s" to turn it off`,
			stale, minMaxStale)
	}
	return nil
}

func (p *TrafficPolicy) checkFailover() error {
	list := valueOf(p.Failover)
	if len(list) > maxFailover {
		return fmt.Errorf(`Failover has %d datacenters: list at most %d, or use "nearest"`, len(list), maxFailover)
	}
	for i, dc := range list {
		if err := checkDatacenter(dc); err != nil {
			return fmt.Errorf("Failover[%d]: %w", i, err)
		}
		if slices.ContainsFunc(list[:i], func(other string) bool { return catalog.EqualFold(other, dc) }) {
			return fmt.Errorf("Failover[%d]: %q occurs more than once; keep one", i, dc)
		}
	}
	return nil
}

func checkDatacenter(name string) error {
	if name == "" || len(name) > maxName || strings.Trim(catalog.Fold(name), "abcdefghijklmnopqrstuvwxyz0123456789-_") != "" {
		return fmt.Errorf(`%.64q is not the name of a datacenter; use letters, digits, "-" and "_"`, name)
	}
	return nil
}

func (p *TrafficPolicy) checkSplit(service string) error {
	legs := valueOf(p.Split)
	switch {
	case len(legs) == 0:
		return nil
	case service == catalog.AllServices:
		return fmt.Errorf(`Split cannot be set in the policy "*": write a policy for each service that is split`)
	case len(legs) > maxLegs:
		return fmt.Errorf("Split has %d legs: use at most %d", len(legs), maxLegs)
	}
	seen := map[catalog.Target]int{}
	for i, leg := range legs {
		if err := leg.check(); err != nil {
			return fmt.Errorf("Split[%d].%w", i, err)
		}
		to := leg.target(service)
		to.Service, to.Datacenter = catalog.Fold(to.Service), catalog.Fold(to.Datacenter)
		if first, twice := seen[to]; twice {
			return fmt.Errorf("Split[%d] has the same Service, ServiceSubset and Datacenter as Split[%d]: merge these legs", i, first)
		}
		seen[to] = i
	}
	if !slices.ContainsFunc(legs, func(l Leg) bool { return valueOf(l.Weight) > 0 }) {
		return fmt.Errorf("Split has only weights of 0: give at least one leg a Weight above 0")
	}
	return nil
}

// check returns an error that begins with the name of the invalid field.
func (l Leg) check() error {
	switch weight := valueOf(l.Weight); {
	case !(weight >= 0 && weight <= maxLegWeight): // also true for NaN
		return fmt.Errorf("Weight is %v: use a number from 0 to %d", weight, maxLegWeight)
	case strings.Contains(l.Service, catalog.AllServices) || len(l.Service) > maxName || !catalog.Printable(l.Service):
		return fmt.Errorf("Service: %.64q is not the name of one service", l.Service)
	case !subsetName(l.ServiceSubset):
		return fmt.Errorf("ServiceSubset: %.64q is not a valid DNS label; use a name from the resolver's Subsets", l.ServiceSubset)
	case catalog.EqualFold(l.Datacenter, catalog.Nearest):
		return fmt.Errorf(`Datacenter: only Failover takes "nearest"; name one datacenter`)
	case l.Datacenter == "":
		return nil
	}
	if err := checkDatacenter(l.Datacenter); err != nil {
		return fmt.Errorf("Datacenter: %w", err)
	}
	return nil
}

// checkSplitLoop returns an error if the splits and redirects in s form a loop through service. Loops that consist only of
// redirects are reported by Check.
func checkSplitLoop(s Set, service string) error {
	type step struct {
		service string
		split   bool // the path to the service includes a split
	}
	seen := map[step]bool{}
	var path, services []string
	var loops func(from step) bool
	// follow reports whether the target leads back to the starting service. The search stops at a target that names a datacenter or
	// stays within the same service.
	follow := func(from step, to catalog.Target, field string) bool {
		next := step{catalog.Fold(to.Service), from.split}
		if to.Service == "" || to.Datacenter != "" || next.service == from.service || seen[next] {
			return false
		}
		seen[next] = true
		path = append(path, fmt.Sprintf("%s of %.64q", field, from.service))
		services = append(services, from.service)
		if next == (step{catalog.Fold(service), true}) || loops(next) {
			return true
		}
		path, services = path[:len(path)-1], services[:len(services)-1]
		return false
	}
	loops = func(from step) bool {
		if e := s.Get(KindServiceResolver, from.service); e != nil {
			if to := valueOf(e.Names()).Redirect; to != nil && follow(from, *to, "Redirect") {
				return true
			}
		}
		for i, leg := range valueOf(s.Get(KindTrafficPolicy, from.service).policy().Split) {
			if follow(step{from.service, true}, leg.target(from.service), fmt.Sprintf("Split[%d]", i)) {
				return true
			}
		}
		return false
	}
	if !loops(step{service: catalog.Fold(service)}) {
		return nil
	}
	return refuse(services[1:], "a split leads back to %q, through %.1000s: remove one of them", service, strings.Join(path, ", "))
}
