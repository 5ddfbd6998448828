package configentry

import (
	"cmp"
	"fmt"
	"slices"

	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
)

// Surroundings is the server state that WarningsIn checks an entry against.
type Surroundings struct {
	Datacenters []string // the known datacenters; nil disables warnings about unknown ones
	Entries     Set      // all entries, including the one being written
	// Located reports whether any node or service has a zone, and whether any has a region.
	Located func() (zone, region bool)
	// Registered reports whether a service has an instance in the datacenter.
	Registered func(service string) bool
	// Pinned reports whether a record or a redirect spells out a datacenter for a service.
	Pinned func(service string) bool
	// Hidden reports whether the request's token is denied read access to a service's config entries. Such entries may be missing
	// from Entries. Hidden may be nil.
	Hidden func(service string) bool
}

func (s *Surroundings) hides(service string) bool { return s.Hidden != nil && s.Hidden(service) }

// WarningsIn is like Warnings, but also reports settings that have no effect because of other entries or the catalog.
func (e *Entry) WarningsIn(s Surroundings) warning.List {
	w := &inspector{entry: e, list: e.Warnings(s.Datacenters)}
	switch e.Kind {
	case KindServiceSplitter:
		w.overruled(s.Entries)
	case KindServiceResolver:
		w.hiddenFailover(s.Entries)
		w.overruled(s.Entries)
		w.list = brokenLegs(w.list, s, e.Name)
		w.single(s)
	case KindTrafficPolicy:
		w.hiddenFailover(s.Entries)
		w.overruled(s.Entries)
		for i, leg := range valueOf(e.policy().Split) {
			w.leg(s, i, leg)
		}
		if !s.hides(e.Name) {
			w.spill(s.Entries)
			w.threshold(s.Entries)
		}
		w.prefer(s.Located)
		w.single(s)
	}
	return w.list
}

func (w *inspector) policy(p *TrafficPolicy) {
	if *p == (TrafficPolicy{}) && len(w.entry.SingleTags()) == 0 {
		w.addf("the entry sets no field, so it has no effect; docs/reference/steering.md lists the fields")
	}
	if p.Everywhere && len(valueOf(p.Failover)) == 0 {
		w.addf("Everywhere has no effect without datacenters in Failover; list them")
	}
	for i, dc := range valueOf(p.Failover) {
		if dc != catalog.Nearest {
			w.datacenter(fmt.Sprintf("Failover[%d]", i), dc)
		}
	}
	for i, leg := range valueOf(p.Split) {
		w.datacenter(fmt.Sprintf("Split[%d].Datacenter", i), leg.Datacenter)
		if leg.Weight == nil {
			w.addf("Split[%d] has no Weight, so it gets traffic only if no other leg has an instance; "+
				"set a Weight, which is 0 for such a standby", i)
		}
	}
}

// resolverOf returns the entry and the settings of a service's resolver. The entry is nil and the settings are empty if
// there is none.
func resolverOf(s Set, service string) (*Entry, catalog.Resolver) {
	e := s.Get(KindServiceResolver, service)
	if e == nil {
		return nil, catalog.Resolver{}
	}
	return e, valueOf(e.Names())
}

func (w *inspector) hiddenFailover(s Set) {
	e, r := resolverOf(s, w.entry.Name)
	own := s.Get(KindTrafficPolicy, w.entry.Name).policy()
	if len(valueOf(own.Failover)) > 0 && len(r.Failover["*"])+len(r.Failover[r.DefaultSubset]) > 0 && e.AffectsDNS() {
		w.addf("the Failover of the traffic-policy has no effect, because the service-resolver has a Failover too; remove one of them")
	}
}

// emptyLeg is the warning text that says where traffic goes if a split's target has no instances.
const emptyLeg = "the other legs get this share, or the split is ignored if no leg is usable"

// DeletionWarnings returns warnings about settings in other entries that stop working because the named entry was deleted. It uses
// only s.Entries and s.Hidden.
func DeletionWarnings(s Surroundings, kind, name string) warning.List {
	switch kind {
	case KindServiceResolver:
		return brokenLegs(nil, s, name)
	case KindTrafficPolicy:
		w := &inspector{entry: &Entry{Kind: kind, Name: name}}
		w.single(s)
		return w.list
	}
	return nil
}

// brokenLegs appends a warning to list for each traffic policy split that refers to a subset of service that DNS cannot resolve.
func brokenLegs(list warning.List, s Surroundings, service string) warning.List {
	hidden := false
	for e := range s.Entries.List(KindTrafficPolicy) {
		w := &inspector{entry: e}
		for i, leg := range valueOf(e.policy().Split) {
			if catalog.EqualFold(cmp.Or(leg.Service, e.Name), service) {
				w.subset(s.Entries, i, leg)
			}
		}
		for _, text := range w.list {
			if s.hides(e.Name) {
				hidden = true
			} else {
				list.Addf("%s", text)
			}
		}
	}
	if hidden {
		list.Addf("a traffic-policy that the token may not read has a leg to a subset of %.64q that DNS does not have, so %s",
			service, emptyLeg)
	}
	return list
}

// leg warns if the policy's Split[i] refers to an unknown service or subset.
func (w *inspector) leg(s Surroundings, i int, leg Leg) {
	if s.hides(cmp.Or(leg.Service, w.entry.Name)) {
		return
	}
	to := leg.target(w.entry.Name)
	local := to.Service != "" && to.Datacenter == ""
	if local && s.Entries.Get(KindServiceResolver, to.Service) == nil && s.Entries.Get(KindTrafficPolicy, to.Service) == nil &&
		!s.Registered(to.Service) {
		w.addf("Split[%d].Service: %.64q has no instance, service-resolver or traffic-policy in this datacenter, so %s; "+
			"check the spelling", i, to.Service, emptyLeg)
	}
	w.subset(s.Entries, i, leg)
}

// subset warns if the policy's Split[i] names a subset that is undefined, or defined only for the mesh.
func (w *inspector) subset(s Set, i int, leg Leg) {
	service := cmp.Or(leg.Service, w.entry.Name)
	e, r := resolverOf(s, service)
	_, defined := r.Subsets[leg.ServiceSubset]
	switch {
	case leg.ServiceSubset == "":
	case r.Redirect != nil: // the subset belongs to the redirect's target
	case !defined:
		w.addf("Split[%d].ServiceSubset: the service-resolver of %.64q has no subset %q, so %s; define it in Subsets",
			i, service, leg.ServiceSubset, emptyLeg)
	case !e.AffectsDNS():
		w.addf("Split[%d].ServiceSubset: the service-resolver of %.64q is for the mesh only, so in DNS %s; "+
			"remove %s from its Meta", i, service, emptyLeg, MetaAffectsDNS)
	}
}

// spill warns if SpillBelow or MinHealthy is set but traffic has no other locality level or failover target to spill to.
func (w *inspector) spill(s Set) {
	p := valueOf(PolicyOf(s.Get, w.entry.Name))
	_, r := resolverOf(s, w.entry.Name)
	elsewhere := r.Redirect != nil || slices.ContainsFunc(p.Split, func(l catalog.Leg) bool { return l.To.Service != "" })
	if w.entry.Name == catalog.AllServices || p.Prefer != "" || len(p.Failover)+len(r.Failover) > 0 || elsewhere {
		return
	}
	const useless = "%s has no effect, because there is no further level to pass a share to; set Prefer or Failover"
	if valueOf(w.entry.policy().SpillBelow) > 0 {
		w.addf(useless, "SpillBelow")
	}
	if valueOf(w.entry.policy().MinHealthy) > 0 {
		w.addf(useless, "MinHealthy")
	}
}

// threshold warns if LastResortBelow is set, but no LastResort applies.
func (w *inspector) threshold(s Set) {
	switch {
	case valueOf(w.entry.policy().LastResortBelow) == 0, valueOf(PolicyOf(s.Get, w.entry.Name)).LastResort != "":
	case w.entry.Name == catalog.AllServices:
		w.addf("LastResortBelow has no effect without LastResort, so it applies only to services whose own policy sets LastResort")
	default:
		w.addf(`LastResortBelow has no effect without LastResort; set that to "critical" or "unreachable"`)
	}
}

func (w *inspector) prefer(located func() (zone, region bool)) {
	prefer := valueOf(w.entry.policy().Prefer)
	if prefer != catalog.PreferZone && prefer != catalog.PreferRegion {
		return
	}
	if zone, region := located(); (prefer == catalog.PreferZone && !zone) || (prefer == catalog.PreferRegion && !region) {
		w.addf("Prefer is %q, but no node or service of this datacenter has a %[1]s; set locality.%[1]s on the agents", prefer)
	}
}
