package recurse

import (
	"net/netip"
	"strings"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/upstream"
)

const (
	// minLetters is how many letters a name needs for its random capitalization to identify a looping query. With ten letters,
	// another client picks the same capitalization once in 1,024 queries. A loop with a shorter name goes undetected: the query
	// joins the original lookup and times out with it.
	minLetters = 10
)

// startLoopCheck randomizes the case of the query name and tracks the query until done is
// called. A name already in mixed case is left alone, because another server may be relying on
// that spelling to detect a loop.
func (r *Recursor) startLoopCheck(q dns.Question) (spelled string, done func()) {
	if q.Name != catalog.Fold(q.Name) && q.Name != strings.ToUpper(q.Name) {
		return q.Name, func() {}
	}
	spelled, letters := randomizeCase(q.Name, r.deps.RandomBool)
	for try := 0; letters >= minLetters && plain(spelled, q.Name) && try < 3; try++ {
		spelled, _ = randomizeCase(q.Name, r.deps.RandomBool) // a spelling that ordinary clients use cannot identify a loop
	}
	if letters < minLetters || plain(spelled, q.Name) {
		return spelled, func() {}
	}
	q.Name = spelled
	r.mu.Lock()
	r.sent[q]++
	r.mu.Unlock()
	return spelled, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.sent[q]--
		if r.sent[q] <= 0 {
			delete(r.sent, q)
		}
	}
}

// plain reports whether a spelling is one that clients also use: unchanged or all lower case.
func plain(spelled, asked string) bool {
	return spelled == asked || spelled == catalog.Fold(spelled)
}

// isLoop reports whether q is one of this recursor's own outstanding queries.
func (r *Recursor) isLoop(q dns.Question) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sent[q] > 0
}

// reportLoop counts a loop and logs it at most once per logEvery.
func (r *Recursor) reportLoop(q *Query) {
	r.count.loops.Add(1)
	if !r.loopLog.Allow(logEvery) {
		return
	}
	name := zap.String("name", q.Question.Name)
	if q.Route.Zone != "" {
		r.deps.Logger.Warn("a server of a DNS zone sends this agent's queries back to it; remove it from the zone's servers",
			name, zap.String("zone", q.Route.Zone), zap.Stringers("servers", q.Route.Servers))
		return
	}
	r.deps.Logger.Warn(
		"a recursor sends this agent's queries back to it; remove it from recursors, or configure it to forward only this agent's domain",
		name, zap.Any("recursors", r.settings.Load().cfg.Upstreams))
}

// listenerAt returns the address in listening that would receive a packet sent to addr.
func listenerAt(addr netip.AddrPort, listening []netip.AddrPort, local func(netip.Addr) bool) (netip.AddrPort, bool) {
	for _, l := range listening {
		if addr.Port() != l.Port() {
			continue
		}
		ip := l.Addr().Unmap()
		if addr.Addr() == ip || (ip.IsUnspecified() && (addr.Addr().IsLoopback() || local(addr.Addr()))) {
			return l, true
		}
	}
	return netip.AddrPort{}, false
}

// Listening sets the addresses at which this agent answers DNS. Routes skip these addresses, to avoid loops.
func (r *Recursor) Listening(addrs []netip.AddrPort) { r.listening.Store(&addrs) }

// isSelf reports whether a server is this agent.
func (r *Recursor) isSelf(a upstream.Address) bool {
	listening := r.listening.Load()
	if listening == nil {
		return false
	}
	_, ok := listenerAt(a.Addr, *listening, r.local.has)
	return ok
}

// reportSelf logs that a zone is forwarded to this agent, at most once per logEvery.
func (r *Recursor) reportSelf(zone string, a upstream.Address) {
	if r.selfLog.Allow(zone, logEvery) {
		r.deps.Logger.Warn("a zone is forwarded to this agent's own DNS address, which is left out because it would cause a loop; "+
			"forward the zone to the servers that have its records", zap.String("zone", zone), zap.Stringer("server", a))
	}
}
