package federation

import (
	"cmp"
	"slices"

	"consul.internal/rpc/remote"
	"consul.internal/view"
)

// This file decides the way from a server to a remote datacenter. Calls (callRemote), streams (openRemote) and sessions
// (sessionOver) all take their list from Router.routes, and try it in order.
//
// There are three kinds of route. A direct one leads to a server of that datacenter, at its address or over a link. A relay is a
// third server, which takes the request as its own and routes it again. An indirect route leads to a server of that datacenter
// over a connection whose bytes a hub forwards. Relays come before indirect routes, because they use connections that are open
// anyway, and share one subscription among all sites. Forwarded connections would grow with the square of the number of sites.
// They serve where a relay fails, or may not pass on the names.
//
// Only the first server chooses among relays. A later one may use only the relay of its own session, and sessions form no loops
// (see view.Detour). The hop count ends a loop that arises while sessions move.
//
// Package wan/paths never chooses among these routes. It says which servers are Indirect, and connects to the server that was
// chosen here. "A call between two branch offices" in ARCHITECTURE.md follows one call through both.

// relayHop is the hop count on calls sent to relays. The receiver may forward such a call only
// to the target datacenter, or along the chain of its sessions, which prevents loops.
const relayHop = 2

// maxRelays is the length of the longest chain. A call follows it with a hop count of up to remote.MaxHop.
const maxRelays = remote.MaxHop - relayHop + 1

// route is a server that a call for a remote datacenter can be sent to.
type route struct {
	server Server
	set    *serverSet
	relay  bool // the server is outside the target datacenter and forwards the call
	stage  stage
	limit  view.Detour // for the relay's own detour; sessions only
}

// stage orders the routes of a session.
type stage uint8

const (
	stageNear       stage = iota // the datacenter's own servers, and relays that are connected to it
	stageChain                   // relays that get the names from other relays
	stageLossy                   // relays that drop drains and traffic policies
	stageLossyChain              // relays that get the names through such a one
	stageDoubtful                // forwarded connections, and servers that have failed
)

// routes lists the ways to reach dc, in order of preference: its responsive servers, relays, its servers
// behind a hub, its unresponsive servers, and relays that recently failed to reach it. The hop argument counts the
// servers that the call has passed through; only the first server may choose among relays. A later one may use the
// relay at which it has its session, also while that relay refuses it the names.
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

// relayRoutes lists candidate relays for dc: the last one that worked, then remote servers by
// distance, then local servers. Those of release 0.2.0 come after all others, because they drop what they do not know.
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
		slices.SortStableFunc(alive, func(a, b Server) int { return cmp.Compare(a.relayStage(), b.relayStage()) })
		for i, sv := range alive {
			switch {
			case sv.Spoke, target != nil && target.trust(sv).Err() != nil:
			case barred[sv.ID]:
				failed = append(failed, route{server: sv, set: set, relay: true, stage: stageDoubtful})
			// Two per datacenter suffice, since its servers share the same connectivity. Each server of a hub has its own links.
			case i < 2 || sv.ID == last || behindHub:
				out = append(out, route{server: sv, set: set, relay: true, stage: sv.relayStage()})
			}
		}
	}
	rank := func(w route) int {
		switch {
		case w.server.ID == last:
			return 0
		case w.set.remote:
			return 1 + int(distance(w.server)) // prefer remote relays: local servers usually share this server's outage
		}
		return 1 << 62
	}
	slices.SortStableFunc(out, func(a, b route) int { return cmp.Or(cmp.Compare(a.stage, b.stage), cmp.Compare(rank(a), rank(b))) })
	return out, failed
}

// relayStage returns the stage of a server's first turn as a relay.
func (sv Server) relayStage() stage {
	if sv.isOld() {
		return stageLossy
	}
	return stageNear
}

// widened returns w with the next greater limit, or false if it has the greatest.
func (w route) widened() (route, bool) {
	switch {
	case w.limit.Relays+1 < maxRelays:
		w.limit.Relays, w.stage = w.limit.Relays+1, stageChain
	case !w.limit.Lossy:
		w.limit.Lossy, w.stage = true, stageLossyChain
	default:
		return w, false
	}
	return w, true
}

// nextHop returns the hop count for w's server. After any chain of relays, a server of the remote datacenter may still
// forward to its leader.
func (w route) nextHop(hop int) int {
	if w.relay {
		return max(hop+1, relayHop)
	}
	return min(hop+1, remote.MaxHop-1)
}

// continuesChain reports whether a call that another server has forwarded goes on to a further relay.
func (r *Router) continuesChain(dc string, hop int) bool {
	if hop < relayHop {
		return false
	}
	routes, _ := r.routes(dc, hop) // a datacenter that is not known has none
	return len(routes) > 0 && routes[0].relay
}

// mayForwardNames reports whether a session may use a connection that a hub forwards. Such a connection has a heartbeat of its
// own, and stays. A relay that is only waiting for the datacenter is therefore no reason for one: after each outage, all sites
// would connect to all others. A hub needs no reason, because its spokes are not relays.
func (r *Router) mayForwardNames(dc string) bool {
	return r.hub.Load() || r.relayHistory.isUnfit(dc) || r.relayHistory.isDenied(dc, r.token())
}

// isBehindHub reports whether a hub can forward a connection to a live server of the datacenter.
func (r *Router) isBehindHub(dc string) bool {
	set := r.serversOf(dc)
	return set != nil && len(set.indirect()) > 0
}
