package answers

import (
	"cmp"
	"maps"
	"slices"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
)

// Pins returns, by folded service name, the datacenters that a record or a redirect spells out for that service. No failover moves the
// clients of such a name.
func (r *Resolver) Pins() map[string][]string {
	pins := map[string][]string{}
	add := func(service, datacenter string) {
		if service = catalog.Fold(service); datacenter != "" && !slices.Contains(pins[service], catalog.Fold(datacenter)) {
			pins[service] = append(pins[service], catalog.Fold(datacenter))
		}
	}
	for _, z := range r.zones {
		for s := range z.All() {
			if !leads(s) {
				continue
			}
			if n := r.chooser.Parse(s.Target()); n.Kind == authdns.Service && !n.SpansDatacenters() {
				add(n.Label, n.Datacenter)
			}
		}
	}
	for e := range r.state.ConfigEntries().Set().List(configentry.KindServiceResolver) {
		if rules := e.Names(); rules != nil && rules.Redirect != nil {
			add(cmp.Or(rules.Redirect.Service, e.Name), rules.Redirect.Datacenter)
		}
	}
	return pins
}

// PublishMetrics registers the gauge of the services that are down here, while other instances serve all their clients. Only the leader
// reports it.
func (m *Monitor) PublishMetrics(r *metrics.Registry) {
	dc := m.b.Config.Datacenter
	r.GaugeSet(metrics.HealthCovered, func() (out []metrics.GaugeSeries) {
		m.mu.Lock()
		covered := maps.Clone(m.covered)
		m.mu.Unlock()
		if len(covered) == 0 || !m.b.Store.IsLeader() {
			return nil
		}
		st := m.b.Store.State()
		pins := New(m.b, nil, st).Pins()
		for service, name := range covered {
			_, policy := st.ConfigEntries().Get(nil, configentry.KindTrafficPolicy, name)
			_, endpoints := st.CatalogService(nil, name, true)
			if len(policy.SingleTags()) == 0 && len(endpoints) == 0 && !slices.Contains(pins[service], dc) {
				out = append(out, metrics.GaugeSeries{Labels: []metrics.Label{{Name: "datacenter", Value: dc}, {Name: "service", Value: name}}, Value: 1})
			}
		}
		return out
	})
}
