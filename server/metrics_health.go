package server

import (
	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
)

// maxReported is the number of services whose health the leader reports. Each service has four series.
const maxReported = 2500

// publishHealth registers the gauges that count each service's instances by status. Only the leader reports them.
func (s *Server) publishHealth(r *metrics.Registry, dc metrics.Label) {
	r.GaugeSet(metrics.HealthInstances, func() []metrics.GaugeSeries {
		omitted := r.Gauge(metrics.HealthOmitted, dc)
		if !s.Store.IsLeader() {
			omitted.Unset()
			return nil
		}
		all := s.Store.State().Summary().Services
		omitted.Set(float64(max(0, len(all)-maxReported)))
		return healthReadings(all, dc, maxReported)
	})
}

// healthReadings returns the health series of the services. The argument most limits the number of services. Services that are down
// come first, then services with a warning or critical instance.
func healthReadings(all []*summary.Item, dc metrics.Label, most int) (out []metrics.GaugeSeries) {
	var ranks [3][]*summary.Item
	for _, it := range all {
		rank := 2
		if it.Health.Down() {
			rank = 0
		} else if it.Health.Critical+it.Health.Warning > 0 {
			rank = 1
		}
		ranks[rank] = append(ranks[rank], it)
	}
	for _, list := range ranks {
		list = list[:min(len(list), most)]
		most -= len(list)
		for _, it := range list {
			add := func(status catalog.Status, n int) {
				out = append(out, metrics.GaugeSeries{
					Labels: []metrics.Label{dc, {Name: "service", Value: it.Name}, {Name: "status", Value: string(status)}}, Value: float64(n),
				})
			}
			add(catalog.Passing, it.Health.Passing)
			add(catalog.Warning, it.Health.Warning)
			add(catalog.Critical, it.Health.Critical)
			add(catalog.Maintenance, it.Health.Maintenance)
		}
	}
	return out
}
