package recurse

import (
	"math/rand/v2"
	"slices"
	"time"

	"consul.internal/internal/fault"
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
	// preferred is the server that would be asked first if none were down. Each other one is a substitute, which may lack its
	// private names.
	preferred *remote
}

// planFor returns the plan for a query. Servers that are down come last, and get the question for their next probe.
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
			u.question = q.Question
			u.mu.Unlock()
		}
	}
	return plan{append(up, down...), servers[0]}, nil
}

// end returns the time at which a lookup that starts now gives up.
func (p *plan) end(cfg *Config) time.Time {
	return time.Now().Add(min(cfg.Limits.Total, cfg.Timeout*time.Duration(len(p.servers))))
}
