package leaf

import (
	"time"

	"consul.internal/internal/metrics"
	"consul.internal/model/ca"
)

// maxCertificateSeries caps the cardinality of the certificate metrics, since series are never
// removed. Further services share the label "(other)", which reports the earliest expiry among them.
const maxCertificateSeries = 256

// Collector returns a function that publishes lifetime metrics for the agent's and the CA's certificates. authority is nil on a
// client agent.
func (m *Manager) Collector(r *metrics.Registry, authority func() ca.ServerStatus) func() {
	type key struct{ kind, name string }
	series := map[key]ca.Lifetime{}
	return func() {
		all := m.Lifetimes()
		if authority != nil {
			if status := authority(); len(status.Certificates) > 0 {
				all = append(all, status.Certificates...)
				r.Gauge(metrics.MeshCanSign).SetBool(status.CannotSign == "")
			}
		}
		for k := range series {
			series[k] = ca.Lifetime{}
		}
		for _, l := range all {
			k := key{l.Kind, l.Name}
			if _, known := series[k]; !known && l.Kind == ca.KindService && len(series) >= maxCertificateSeries {
				k.name = "(other)"
			}
			if first := series[k].NotAfter; !l.NotAfter.IsZero() && (first.IsZero() || l.NotAfter.Before(first)) {
				series[k] = l
			}
		}
		for k, l := range series {
			labels := []metrics.Label{{Name: "kind", Value: k.kind}, {Name: "name", Value: k.name}}
			expiry, lifetime := r.Gauge(metrics.MeshCertExpiry, labels...), r.Gauge(metrics.MeshCertLifetime, labels...)
			if l.NotAfter.IsZero() {
				expiry.Unset()
				lifetime.Unset()
				continue
			}
			expiry.Set(time.Until(l.NotAfter).Seconds())
			lifetime.Set(l.NotAfter.Sub(l.NotBefore).Seconds())
		}
	}
}
