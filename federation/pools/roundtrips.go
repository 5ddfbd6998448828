package pools

import "time"

// RoundTrips returns the estimated round-trip time to the nearest live server of each remote datacenter. Datacenters without an
// estimate are omitted.
func (p *Pools) RoundTrips() map[string]time.Duration {
	nearest := map[string]time.Duration{}
	for _, sv := range p.remoteServers() {
		if known, ok := nearest[sv.Datacenter]; sv.RTT > 0 && !sv.Failed && (!ok || sv.RTT < known) {
			nearest[sv.Datacenter] = sv.RTT
		}
	}
	return nearest
}
