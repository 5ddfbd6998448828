package authdns

import (
	"time"

	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
)

// LongestMetaTTL returns the longest dns-ttl in the metadata of the instances.
func LongestMetaTTL(instances []*catalog.Instance) time.Duration {
	var longest time.Duration
	for _, i := range instances {
		longest = max(longest, MetaTTL(i.Service))
	}
	return longest
}

// MetaTTL returns the dns-ttl in the metadata of a service, or 0.
func MetaTTL(s *catalog.Service) time.Duration {
	return time.Duration(ttlOf([]*catalog.Instance{{Service: s}}, 0)) * time.Second
}

// LongestServiceTTL returns the longest TTL that service_ttl gives to a service of the change.
func LongestServiceTTL(serviceTTL map[string]time.Duration, c *arrival.Change) time.Duration {
	var longest uint32
	all := newTTLs(serviceTTL)
	for _, service := range c.Services {
		longest = max(longest, all.of(service))
	}
	if c.AllServices {
		for _, ttl := range serviceTTL {
			longest = max(longest, seconds(ttl))
		}
	}
	return time.Duration(longest) * time.Second
}
