package recurse

import (
	"consul.internal/model/upstream"
)

// Route says which servers are asked for a name. The zero Route leads to the recursors.
type Route struct {
	// Zone is the canonical name of a forwarded zone or of a delegation. Its names never go to the recursors, also if it has no servers.
	Zone string
	// Servers are in the order of preference. They may differ from one query to the next, as those of a service do.
	Servers []upstream.Address
	// ID is a fingerprint of the zone's settings. A cached answer is only used for a query with the ID that has fetched it.
	ID uint64
}

// serversOf returns the servers of a route.
func (s *settings) serversOf(route *Route) []*remote {
	if route.Zone == "" {
		return s.upstreams
	}
	var out []*remote
	for _, a := range route.Servers {
		if a.Transport == upstream.Plain {
			out = append(out, &remote{addr: a.Addr})
		}
	}
	return out
}
