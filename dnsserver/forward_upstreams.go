package dnsserver

import (
	"context"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/recurse"
	"consul.internal/internal/metrics"
)

// maxUpstreamSeries is the maximum number of upstream DNS servers that get metrics. Recursors take priority over the servers of
// forwarded zones.
const maxUpstreamSeries = 256

// Upstreams returns the last known status of the recursors and of the forwarded zones' servers, without probing them.
func (d Direct) Upstreams(ctx context.Context) []recurse.Status {
	ctx, cancel := context.WithTimeout(ctx, d.s.live.Load().cfg.Limits.QueryTimeout)
	defer cancel()
	return d.s.recursor.Upstreams(d.s.routes(ctx))
}

// ProbeUpstreams is like Upstreams, but first sends each server a probe.
func (d Direct) ProbeUpstreams(ctx context.Context) ([]recurse.Status, error) {
	return d.s.recursor.Probe(ctx, d.s.routes(ctx))
}

// ProbeDNSSEC adds to a result of ProbeUpstreams whether each recursor validates.
func (d Direct) ProbeDNSSEC(ctx context.Context, all []recurse.Status) {
	d.s.recursor.ProbeDNSSEC(ctx, all)
}

// stillRouted implements recurse.Deps.StillRouted. A new zone or setting may have made the name private since.
func (s *Server) stillRouted(q dns.Question, zone string) bool {
	x := resolution{s: s, live: s.live.Load()}
	return x.goesTo(authdns.Via{Zone: zone}, q.Name, q.Qtype)
}

// publishUpstreams registers the gauges of the upstreams.
func (s *Server) publishUpstreams(r *metrics.Registry) {
	gauges := func(name string, value func(*recurse.Status) (float64, bool)) {
		r.GaugeSet(name, func() (out []metrics.GaugeSeries) {
			all := NewDirect(s).Upstreams(s.ctx)
			for _, u := range all[:min(len(all), maxUpstreamSeries)] {
				if v, ok := value(&u); ok {
					out = append(out, metrics.GaugeSeries{Labels: []metrics.Label{{Name: "server", Value: u.Address.String()}}, Value: v})
				}
			}
			return out
		})
	}
	gauges(metrics.DNSUpstreamHealthy, func(u *recurse.Status) (float64, bool) {
		if u.Health == recurse.Down {
			return 0, true
		}
		return 1, u.Health != recurse.Self
	})
	gauges(metrics.DNSUpstreamDelay, func(u *recurse.Status) (float64, bool) { return u.DelaySeconds, u.Health == recurse.Up })
}
