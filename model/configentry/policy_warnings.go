package configentry

import (
	"fmt"
	"slices"

	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
)

// Surroundings is what a server knows when an entry is written.
type Surroundings struct {
	Datacenters []string // see Entry.Warnings
	Entries     Set      // with the written entry
	// Located reports whether any node or service has a zone, and whether any has a region.
	Located func() (zone, region bool)
}

// WarningsIn is like Warnings, but also reports what has no effect because of other entries or the catalog.
func (e *Entry) WarningsIn(s Surroundings) warning.List {
	w := &inspector{entry: e, list: e.Warnings(s.Datacenters)}
	switch e.Kind {
	case KindServiceResolver:
		w.hiddenFailover(s.Entries)
	case KindTrafficPolicy:
		w.hiddenFailover(s.Entries)
		w.subsets(s.Entries)
		w.spill(s.Entries)
		w.prefer(s.Located)
	}
	return w.list
}

func (w *inspector) policy(p *TrafficPolicy) {
	if *p == (TrafficPolicy{}) {
		w.addf("the entry sets no field, so it has no effect; docs/steering.md lists the fields")
	}
	for i, dc := range valueOf(p.Failover) {
		if dc != catalog.Nearest {
			w.datacenter(fmt.Sprintf("Failover[%d]", i), dc)
		}
	}
	for i, leg := range valueOf(p.Split) {
		w.datacenter(fmt.Sprintf("Split[%d].Datacenter", i), leg.Datacenter)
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

func (w *inspector) subsets(s Set) {
	for i, leg := range valueOf(w.entry.policy().Split) {
		if leg.ServiceSubset == "" {
			continue
		}
		service := leg.Service
		if service == "" {
			service = w.entry.Name
		}
		e, r := resolverOf(s, service)
		_, defined := r.Subsets[leg.ServiceSubset]
		switch {
		case r.Redirect != nil: // the subset is that of the target
		case !defined:
			w.addf("Split[%d].ServiceSubset: the service-resolver of %.64q has no subset %q, so the other legs get this share; "+
				"define it in Subsets", i, service, leg.ServiceSubset)
		case !e.AffectsDNS():
			w.addf("Split[%d].ServiceSubset: the service-resolver of %.64q is for the mesh only, so in DNS the other legs get "+
				"this share; remove %s from its Meta", i, service, MetaAffectsDNS)
		}
	}
}

// spill warns of SpillBelow and MinHealthy if the service has only one level.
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

func (w *inspector) prefer(located func() (zone, region bool)) {
	prefer := valueOf(w.entry.policy().Prefer)
	if prefer != catalog.PreferZone && prefer != catalog.PreferRegion {
		return
	}
	if zone, region := located(); prefer == catalog.PreferZone && !zone || prefer == catalog.PreferRegion && !region {
		w.addf("Prefer is %q, but no node or service of this datacenter has a %[1]s; set locality.%[1]s on the agents", prefer)
	}
}
