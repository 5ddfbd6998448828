package recurse

import "sync/atomic"

// counters holds the monotonic counters behind Recursor.Stats.
type counters struct {
	queries, hits, stale, shared atomic.Uint64
	failed, busy, loops, panics  atomic.Uint64
	sent, truncated, unexpected  atomic.Uint64
}

// Stats is a snapshot of a Recursor's cumulative counters and current state.
type Stats struct {
	Queries    uint64 // queries from clients
	Hits       uint64 // answered from the cache with a fresh answer
	Stale      uint64 // answered from the cache with a stale answer
	Shared     uint64 // queries that shared a lookup
	Failed     uint64 // queries without an answer from any upstream
	Busy       uint64 // queries rejected by a limit
	Loops      uint64 // forwarded queries that looped back to this recursor
	Panics     uint64 // queries that hit a bug
	Sent       uint64 // messages sent to upstreams
	Truncated  uint64 // queries repeated over TCP after a truncated reply
	Unexpected uint64 // messages that did not match a query
	Entries    int    // cached answers
	Bytes      int    // size of the cache
	InFlight   int    // lookups in progress
}

// Stats returns a snapshot of the recursor's counters and cache usage.
func (r *Recursor) Stats() Stats {
	c := &r.count
	s := Stats{
		Queries: c.queries.Load(), Hits: c.hits.Load(), Stale: c.stale.Load(), Shared: c.shared.Load(), Failed: c.failed.Load(),
		Busy: c.busy.Load(), Loops: c.loops.Load(), Panics: c.panics.Load(), Sent: c.sent.Load(),
		Truncated: c.truncated.Load(), Unexpected: c.unexpected.Load(),
	}
	s.Entries, s.Bytes = r.cache.size()
	r.mu.Lock()
	s.InFlight = len(r.lookups)
	r.mu.Unlock()
	return s
}
