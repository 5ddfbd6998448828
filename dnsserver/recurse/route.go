package recurse

import (
	"math/rand/v2"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/upstream"
)

// Route selects the servers that are asked for a name. The zero Route selects the recursors.
type Route struct {
	// Zone is the canonical name of a forwarded zone or of a delegation. Queries for the zone never go to the recursors, even if
	// Servers is empty.
	Zone string
	// Servers are in order of preference. The list may change between queries, for example if the servers are the instances of a
	// service.
	Servers []upstream.Address
	// ID is a fingerprint of the zone's settings. A query uses a cached answer only if the answer was fetched with the same ID.
	ID uint64
}

// serversOf returns the usable servers of a route, in its order.
func (r *Recursor) serversOf(set *settings, route *Route) ([]*remote, error) {
	if route.Zone == "" {
		if len(set.upstreams) == 0 {
			return nil, ErrOff
		}
		return set.upstreams, nil
	}
	out := make([]*remote, 0, len(route.Servers))
	now := time.Now()
	for _, a := range route.Servers {
		if r.isSelf(a) {
			r.reportSelf(route.Zone, a)
			continue
		}
		if u := r.remotes.get(a, now); !slices.Contains(out, u) {
			out = append(out, u)
		}
	}
	if len(out) == 0 {
		return nil, fault.Newf(fault.Unavailable, "the forwarded zone %s has no server that this agent can ask: check its servers", route.Zone)
	}
	return out, nil
}

// plan is the order in which a lookup tries the servers of its route.
type plan struct {
	servers []*remote
	// preferred is the server that would be asked first if none were down. All other servers are fallbacks, which may lack the
	// preferred server's private names.
	preferred *remote
}

// planFor returns the order in which to try the servers for q. Servers that are down come last, and their next probe uses q's
// question.
func (r *Recursor) planFor(set *settings, q *Query) (plan, error) {
	servers, err := r.serversOf(set, &q.Route)
	if err != nil {
		return plan{}, err
	}
	if set.cfg.Strategy == Random && q.Route.Zone == "" {
		servers = slices.Clone(servers)
		rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	}
	if !slices.ContainsFunc(servers, func(u *remote) bool { return u.down.Load() }) {
		return plan{servers, servers[0]}, nil
	}
	var up, down []*remote
	for _, u := range servers {
		if !u.down.Load() {
			up = append(up, u)
			continue
		}
		down = append(down, u)
		if q.verbatim == nil {
			u.mu.Lock()
			u.question = routedQuestion{q.Question, q.Route.Zone}
			u.mu.Unlock()
		}
	}
	return plan{append(up, down...), servers[0]}, nil
}

// end returns the time at which a lookup that starts now gives up.
func (p *plan) end(cfg *Config) time.Time {
	return time.Now().Add(min(cfg.Limits.Total, cfg.Timeout*time.Duration(len(p.servers))))
}
