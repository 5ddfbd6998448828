package configentry

import (
	"cmp"
	"fmt"
	"slices"

	"consul.internal/model/catalog"
)

// Values of ByLocality.Mode.
const (
	localityFailover = "failover"
	localityNone     = "none"
)

// MaxSplits is how many of a service-splitter's non-zero splits take effect. Further splits are ignored.
const MaxSplits = 64

// RoutingKinds returns the kinds of entries for which Routes can be true.
func RoutingKinds() []string {
	return []string{KindServiceSplitter, KindServiceResolver, KindProxyDefaults}
}

// Routes reports whether e has mesh routing settings: splits, PrioritizeByLocality or LoadBalancer. These settings take effect only
// if e is Active. e may be nil.
func (e *Entry) Routes() bool {
	b := valueOf(e).Body
	return b.ServiceSplitter != nil || e.locality() == localityFailover || e.balance() != catalog.RoundRobin
}

// Waits reports whether e has mesh routing settings that stay inactive until the entry is rewritten; see Entry.Active.
func (e *Entry) Waits() bool { return e.Routes() && !e.Active }

// IsActive reports whether e is Active. e may be nil.
func (e *Entry) IsActive() bool { return e != nil && e.Active }

// locality returns the mode of PrioritizeByLocality, or "". e may be nil.
func (e *Entry) locality() string {
	b := valueOf(e).Body
	return valueOf(cmp.Or(valueOf(b.ServiceResolver).PrioritizeByLocality, valueOf(b.ProxyDefaults).PrioritizeByLocality)).Mode
}

// balance returns the load-balancing algorithm that a service-resolver's LoadBalancer selects. e may be nil.
func (e *Entry) balance() catalog.Balance {
	lb := valueOf(valueOf(valueOf(e).Body.ServiceResolver).LoadBalancer)
	switch {
	case lb.Policy == "least_request":
		return catalog.LeastConnections
	case slices.ContainsFunc(lb.HashPolicies, func(h HashPolicy) bool { return h.SourceIP }):
		return catalog.SourceHash
	}
	return catalog.RoundRobin
}

// RoutingOf returns a service's mesh routing settings from the Active entries, or nil if there are none. A field set in the
// service's traffic policy overrides the corresponding setting, even if the field is empty. get looks up an entry, as Set.Get does.
func RoutingOf(get func(kind, name string) *Entry, service string) *catalog.Routing {
	var r catalog.Routing
	own, all := get(KindTrafficPolicy, service).policy(), get(KindTrafficPolicy, catalog.AllServices).policy()
	if e := get(KindServiceSplitter, service); e.IsActive() && own.Split == nil {
		for _, s := range e.Body.ServiceSplitter.Splits {
			if s.Weight > 0 && len(r.Split) < MaxSplits {
				to := Leg{Service: s.Service, ServiceSubset: s.ServiceSubset}.target(service)
				r.Split = append(r.Split, catalog.Leg{Weight: float64(scaled(s.Weight)), To: to})
			}
		}
	}
	resolver := get(KindServiceResolver, service)
	locality := resolver
	if mode := resolver.locality(); mode == "" || (mode == localityFailover && !resolver.Active) {
		locality = get(KindProxyDefaults, ProxyDefaultsName)
	}
	prefer := cmp.Or(own.Prefer, all.Prefer)
	r.Nearby = locality.IsActive() && locality.locality() == localityFailover && (prefer == nil || *prefer != "")
	if resolver.IsActive() {
		r.Balance = resolver.balance()
	}
	if sticky := cmp.Or(own.Sticky, all.Sticky); sticky != nil && (*sticky || r.Balance == catalog.SourceHash) {
		r.Balance = catalog.RoundRobin
	}
	if r.Split == nil && !r.Nearby && r.Balance == catalog.RoundRobin {
		return nil
	}
	return &r
}

func (w *inspector) splitter(s *ServiceSplitter) {
	if w.entry.Name == catalog.AllServices {
		w.addf("the name is no wildcard, so the entry has no effect; write a splitter for each service")
	}
	legs := 0
	for i := range s.Splits {
		w.only(fmt.Sprintf("Splits[%d].", i), &s.Splits[i], "Weight", "Service", "ServiceSubset")
		legs += countBool(s.Splits[i].Weight > 0)
	}
	if legs > MaxSplits {
		w.addf("only the first %d Splits with a weight get connections; move the others to a nested splitter", MaxSplits)
	}
}

func (w *inspector) locality() {
	if mode := w.entry.locality(); mode != "" && mode != localityFailover && mode != localityNone {
		w.addf("PrioritizeByLocality.Mode %.64q is unknown and counts as none; use failover or none", mode)
	}
}

func (w *inspector) loadBalancer(lb *LoadBalancer) {
	if lb == nil {
		return
	}
	w.only("LoadBalancer.", lb, "Policy", "HashPolicies")
	for i, h := range lb.HashPolicies {
		if h.Field != "" {
			w.addf("LoadBalancer.HashPolicies[%d] has no effect, because the proxy sees connections and no %s; use SourceIP", i, h.Field)
		}
	}
	if (lb.Policy == "ring_hash" || lb.Policy == "maglev") && w.entry.balance() != catalog.SourceHash {
		w.addf("LoadBalancer.Policy %s has nothing to hash, so connections go to the instances in turn; "+
			"add HashPolicies = [{ SourceIP = true }]", lb.Policy)
	}
}

// overruled warns about service-splitter and service-resolver settings that the service's traffic policy overrides.
func (w *inspector) overruled(s Set) {
	const wins = "%s has no effect, because a traffic-policy sets %s; remove one of them"
	name := w.entry.Name
	concerns := func(kind string) *Entry {
		if w.entry.Kind != kind && w.entry.Kind != KindTrafficPolicy {
			return nil
		}
		return s.Get(kind, name)
	}
	own, all := s.Get(KindTrafficPolicy, name).policy(), s.Get(KindTrafficPolicy, catalog.AllServices).policy()
	if concerns(KindServiceSplitter) != nil && own.Split != nil {
		w.addf(wins, "the service-splitter", "Split")
	}
	resolver := concerns(KindServiceResolver)
	if resolver.locality() == localityFailover && cmp.Or(own.Prefer, all.Prefer) != nil {
		w.addf(wins, "PrioritizeByLocality", "Prefer")
	}
	sticky, balance := cmp.Or(own.Sticky, all.Sticky), resolver.balance()
	if sticky != nil && (balance == catalog.SourceHash || (*sticky && balance != catalog.RoundRobin)) {
		w.addf(wins, "LoadBalancer", "Sticky")
	}
}

// IsPolicy reports whether e, which may be nil, is a traffic policy.
func (e *Entry) IsPolicy() bool { return e != nil && e.Kind == KindTrafficPolicy }
