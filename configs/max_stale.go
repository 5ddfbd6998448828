package configs

import "time"

// unlimitedStale is the default of dns_config.max_stale. Many configuration files set this value explicitly to mean "no limit".
const unlimitedStale = 87600 * time.Hour

// maxStale warns if dns_config.max_stale sets a limit. Users expect the limit to apply to all names, but it applies only to names
// in remote datacenters.
func (r *resolver) maxStale(limit time.Duration) {
	if limit > 0 && limit < unlimitedStale {
		r.warnf("dns_config.max_stale", "dns_config.max_stale (%s) does not limit names of this datacenter during an outage: "+
			"they keep their last known answer until a server with a leader is reachable again. "+
			"It limits only names of other datacenters", limit)
	}
}
