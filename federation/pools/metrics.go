package pools

import (
	"consul.internal/gossip"
	"consul.internal/internal/metrics"
	"consul.internal/lan"
)

// Collect publishes the number of gossip keys. On a server it also publishes the numbers of live servers and client agents.
func (p *Pools) Collect(r *metrics.Registry) {
	keys := func(network string, n int) {
		r.Gauge(metrics.GossipKeys, metrics.Label{Name: "network", Value: network}).Set(float64(n))
	}
	if pool := p.LAN(); pool != nil {
		keys("lan", pool.Keys())
	}
	if pool := p.WAN(); pool != nil {
		keys("wan", pool.Keys())
	}
	if !p.self.Server {
		return
	}
	alive := map[string]int{}
	for _, m := range p.members() {
		if m.Status == gossip.StatusAlive {
			alive[m.Tags["role"]]++
		}
	}
	dc := metrics.Label{Name: "datacenter", Value: p.self.Datacenter}
	r.Gauge(metrics.MembersServers, dc).Set(float64(alive[lan.RoleServer]))
	r.Gauge(metrics.MembersClients, dc).Set(float64(alive[lan.RoleClient]))
}
