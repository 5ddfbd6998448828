package configentry

import (
	"cmp"
	"reflect"
	"time"

	"consul.internal/model/catalog"
)

// TrafficPolicy says how a service's traffic is divided. A nil field inherits its value from the "*" entry. A pointer to a zero
// value disables the feature. See catalog.Policy for the meaning of each field.
type TrafficPolicy struct {
	Weighted   *bool               `json:",omitempty" level:"5"`
	Answers    *int                `json:",omitempty" level:"5"`
	Prefer     *catalog.Nearness   `json:",omitempty" level:"5"`
	Failover   *[]string           `json:",omitempty" level:"5"`
	SpillBelow *int                `json:",omitempty" level:"5"`
	MinHealthy *int                `json:",omitempty" level:"5"`
	Split      *[]Leg              `json:",omitempty" level:"5"`
	Sticky     *bool               `json:",omitempty" level:"5"`
	Warmup     *Duration           `json:",omitempty" level:"5"`
	LastResort *catalog.LastResort `json:",omitempty" level:"5"`
	MaxStale   *Duration           `json:",omitempty" level:"5"`
	Everywhere bool                `json:",omitempty" level:"8"` // allowed only in the "*" entry

	LastResortBelow *int `json:",omitempty" level:"9"`
}

// Leg is one part of a traffic policy's split.
type Leg struct {
	Weight        *float64 `json:",omitempty" level:"5"` // nil counts as 0, with a warning
	Service       string   `json:",omitempty" level:"5"`
	ServiceSubset string   `json:",omitempty" level:"5"`
	Datacenter    string   `json:",omitempty" level:"5"`
}

// target returns the destination of l, which is one part of the given service's split. If l points back to that service, the
// result's Service is empty.
func (l Leg) target(service string) catalog.Target {
	if catalog.EqualFold(l.Service, service) {
		l.Service = ""
	}
	return catalog.Target{Service: l.Service, Subset: l.ServiceSubset, Datacenter: l.Datacenter}
}

// valueOf returns *p, or the zero value if p is nil.
func valueOf[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// policy returns the fields of a traffic-policy entry. They are all unset if e is nil or of another kind.
func (e *Entry) policy() TrafficPolicy { return valueOf(valueOf(e).Body.TrafficPolicy) }

// Leads reports whether e is a traffic policy with a Failover or a Split, and so can send traffic beyond the service's local
// instances. e may be nil.
func (e *Entry) Leads() bool {
	p := e.policy()
	return len(valueOf(p.Failover))+len(valueOf(p.Split)) > 0
}

// Everywhere reports whether e is a traffic policy that sets Everywhere. e may be nil.
func (e *Entry) Everywhere() bool { return e.policy().Everywhere }

// HasThreshold reports whether e is a traffic policy that sets LastResortBelow. A value of 0 counts,
// because it overrides the value in the "*" policy. e may be nil.
func (e *Entry) HasThreshold() bool { return e.policy().LastResortBelow != nil }

// TakesDefaults reports whether the traffic policy "*" applies to a service. The service "consul" is exempt, because agents and
// operators use it to find the servers.
func TakesDefaults(service string) bool { return !catalog.EqualFold(service, catalog.ServiceConsul) }

// EffectivePolicy merges a service's own traffic-policy entry over defaults, which is the entry "*". Either may be nil.
// It returns nil if no field is in effect.
func EffectivePolicy(service string, own, defaults *Entry) *catalog.Policy {
	if !TakesDefaults(service) {
		defaults = nil
	}
	if own == nil && defaults == nil {
		return nil
	}
	o, d := own.policy(), defaults.policy()
	p := &catalog.Policy{
		Weighted:   valueOf(cmp.Or(o.Weighted, d.Weighted)),
		Answers:    valueOf(cmp.Or(o.Answers, d.Answers)),
		Prefer:     valueOf(cmp.Or(o.Prefer, d.Prefer)),
		Failover:   append([]string(nil), valueOf(cmp.Or(o.Failover, d.Failover))...),
		SpillBelow: valueOf(cmp.Or(o.SpillBelow, d.SpillBelow)),
		MinHealthy: valueOf(cmp.Or(o.MinHealthy, d.MinHealthy)),
		Sticky:     valueOf(cmp.Or(o.Sticky, d.Sticky)),
		Warmup:     time.Duration(valueOf(cmp.Or(o.Warmup, d.Warmup))),
		LastResort: valueOf(cmp.Or(o.LastResort, d.LastResort)),
		MaxStale:   time.Duration(valueOf(cmp.Or(o.MaxStale, d.MaxStale))),

		LastResortBelow: valueOf(cmp.Or(o.LastResortBelow, d.LastResortBelow)),
	}
	for _, leg := range valueOf(o.Split) {
		p.Split = append(p.Split, catalog.Leg{Weight: valueOf(leg.Weight), To: leg.target(service)})
	}
	if reflect.ValueOf(*p).IsZero() {
		return nil
	}
	p.Own, p.DefaultFailover = own != nil, o.Failover == nil && len(p.Failover) > 0
	p.Everywhere = d.Everywhere && p.DefaultFailover
	return p
}

// DraftPolicy is like EffectivePolicy, but previews the result of writing draft, which must have passed Entry.Prepare. A draft for
// another service has no effect.
func DraftPolicy(service string, draft, own, defaults *Entry) *catalog.Policy {
	switch {
	case draft.Name == catalog.AllServices:
		defaults = draft
	case catalog.EqualFold(draft.Name, service):
		own = draft
	}
	return EffectivePolicy(service, own, defaults)
}

// PolicyOf returns the effective policy of a service, or nil. The function get looks up an entry, as Set.Get does.
func PolicyOf(get func(kind, name string) *Entry, service string) *catalog.Policy {
	var own *Entry
	if service != catalog.AllServices {
		own = get(KindTrafficPolicy, service)
	}
	return EffectivePolicy(service, own, get(KindTrafficPolicy, catalog.AllServices))
}
