package federation

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/rpc/remote"
	"consul.internal/view"
)

// This file chooses the route from a server to a remote datacenter. Calls (callRemote), streams (openRemote) and sessions
// (sessionOver) all get a list from Router.routes, and try it in order.
//
// There are three kinds of route:
//   - A direct route leads to a server of the target datacenter, at its address or over a link.
//   - A relay route leads to a third server, which accepts the request and routes it again.
//   - An indirect route leads to a server of the target datacenter, over a connection whose bytes a hub forwards.
//
// Relays are preferred to indirect routes, because relays use existing connections and share one subscription among all sites. The
// number of forwarded connections would grow with the square of the number of sites. Indirect routes are for cases where a relay
// fails, or is not allowed to pass on the names. A branch has no indirect routes, and is no relay for others.
//
// Only the first server on a path chooses among relays. A later server may use only the relay at which it has its session. Sessions
// form no loops (see view.Detour), and the hop count ends any temporary loop while sessions move.
//
// Package wan/paths never chooses among these routes. It reports which servers are Indirect, and connects to the server chosen
// here. "A call between two branch offices" in docs/internals/flows.md traces one call through both packages.

// relayHop is the hop count of a call when it reaches the first relay. To prevent loops, a relay has only two choices for such a
// call: the target datacenter, or the next relay through which it subscribes to that datacenter.
const relayHop = 2

// maxRelays is the maximum number of relays in a chain. A call reaches the last of them with the hop count remote.MaxHop.
const maxRelays = remote.MaxHop - relayHop + 1

// route is a server that a call for a remote datacenter can be sent to.
type route struct {
	server Server
	set    *serverSet
	relay  bool // the server is outside the target datacenter and forwards the call
	stage  stage
	limit  view.Detour // the longest relay chain allowed beyond this relay; sessions only
}

// stage ranks the routes of a session. Lower stages are tried first.
type stage uint8

const (
	stageNear     stage = iota // servers of the target datacenter, and relays directly connected to it
	stageChain                 // relays that get the names from other relays
	stageDoubtful              // forwarded connections, and servers that have failed
)

// routes lists the ways to reach dc, in order of preference: its responsive servers, relays, its servers behind a hub, its
// unresponsive servers, and relays that recently failed to reach it.
//
// hop counts the servers that the call has passed through. Only the first server may choose among relays. A later server is limited
// to the relay that accepted its subscription session for dc, whether or not that relay delivers names.
func (r *Router) routes(dc string, hop int) ([]route, error) {
	set := r.serversOf(dc)
	if set == nil || r.deps.Local == nil {
		return nil, errNoPath()
	}
	var out []route
	alive, silent := set.split()
	for _, sv := range alive {
		out = append(out, route{server: sv, set: set})
	}
	var indirect []route
	for _, sv := range set.indirect() {
		indirect = append(indirect, route{server: sv, set: set, stage: stageDoubtful})
	}
	if r.deps.Gate.Restricts(dc) {
		indirect = nil
	}
	if hop > 1 {
		if source, ok := r.relayHistory.source(dc); ok && hop < remote.MaxHop {
			out = append(out, source)
		}
		return append(out, indirect...), nil
	}
	relays, barred := r.relayRoutes(dc)
	out = slices.Concat(out, relays, indirect)
	for _, sv := range silent {
		out = append(out, route{server: sv, set: set, stage: stageDoubtful})
	}
	return append(out, barred...), nil // last resort: the failure may have been temporary
}

// relayRoutes lists candidate relays for dc: the last one that worked, then remote servers by distance, then local servers.
// Relays that recently failed to reach dc are returned separately.
func (r *Router) relayRoutes(dc string) (out, failed []route) {
	last, barred := r.relayHistory.state(dc)
	r.mu.Lock()
	target := r.sets[dc]
	behindHub := target != nil && len(target.indirect()) > 0
	sets := slices.DeleteFunc(slices.Clone(r.relaySets), func(set *serverSet) bool { return set == target })
	r.mu.Unlock()
	for _, set := range sets {
		alive, _ := set.split()
		for i, sv := range alive {
			switch {
			case sv.Spoke, r.ofOtherBranch(sv):
			case barred[sv.ID]:
				failed = append(failed, route{server: sv, set: set, relay: true, stage: stageDoubtful})
			// Two relays per datacenter suffice, since its servers have the same connectivity. A hub is the exception, because each
			// of its servers has different links.
			case i < 2 || sv.ID == last || behindHub:
				out = append(out, route{server: sv, set: set, relay: true})
			}
		}
	}
	rank := func(w route) time.Duration {
		switch {
		case w.server.ID == last:
			return 0
		case w.set.remote:
			return 1 + distance(w.server) // prefer remote relays: local servers usually share this server's outage
		}
		return 1 << 62
	}
	slices.SortStableFunc(out, func(a, b route) int { return cmp.Compare(rank(a), rank(b)) })
	return out, failed
}

// nextHop returns the hop count to send to w's server. For a server of the target datacenter the count stays below remote.MaxHop,
// so that it can still forward to its leader.
func (w route) nextHop(hop int) int {
	if w.relay {
		return max(hop+1, relayHop)
	}
	return min(hop+1, remote.MaxHop-1)
}

// continuesChain reports whether this server is relaying a call for dc and would forward it to yet another relay.
func (r *Router) continuesChain(dc string, hop int) bool {
	if hop < relayHop {
		return false
	}
	routes, _ := r.routes(dc, hop) // an unknown datacenter has no routes
	return len(routes) > 0 && routes[0].relay
}

// mayForwardNames reports whether this server may subscribe to dc over a connection that a hub forwards, instead of through a
// relay. It may if a relay recently could not pass on dc's names, or refused the DNS token. A hub always may, because the
// datacenters linked to it cannot act as relays.
//
// A relay that is just waiting out an outage of dc does not justify forwarding. Forwarded connections stay open, each with its own
// heartbeat, so every outage would leave all datacenters connected to each other.
func (r *Router) mayForwardNames(dc string) bool {
	return r.hub.Load() || r.relayHistory.isUnfit(dc) || r.relayHistory.isDenied(dc, r.token())
}

// isBehindHub reports whether a hub can forward a connection to a live server of the datacenter.
func (r *Router) isBehindHub(dc string) bool {
	set := r.serversOf(dc)
	return set != nil && len(set.indirect()) > 0
}
