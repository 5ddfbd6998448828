package configs

import "time"

// unlimitedStale is the default of dns_config.max_stale. Many files repeat it to say "no limit".
const unlimitedStale = 87600 * time.Hour

// maxStale warns about a limit in dns_config.max_stale, which readers take for a limit on all names.
func (r *resolver) maxStale(limit time.Duration) {
	if limit > 0 && limit < unlimitedStale {
		r.warnf("dns_config.max_stale", "dns_config.max_stale (%s) does not limit names of this datacenter during an outage: "+
			"they keep their last known answer until a server with a leader is reachable again. "+
			"It limits only names of other datacenters", limit)
	}
}
