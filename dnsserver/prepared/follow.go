package prepared

import (
	"context"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/sleep"
)

// A lookup that finds its result unconfirmed runs the query. On a far path that run ends after the DNS deadline, so the lookup is stale. A
// name that is asked now and then would be stale each time: the view changes without waking the watch, as for a drain elsewhere, or
// long before the watch replies. So the cache compares each watched result of a far path with the view between the lookups.

const (
	// followInterval is how often a watched result of a far path is compared with the view. That needs no call.
	followInterval = 250 * time.Millisecond
	// maxRepairs is how many runs in a row may end without a confirmation, as at a lagging server. A DNS query allows as many again.
	maxRepairs = 3
)

// follow notes when the view has last confirmed the result of k, until ctx is done. The result then counts as current for
// steer.StaleAfter. If the view stays ahead of the watch, follow runs the query.
func (c *Cache) follow(ctx context.Context, k key) {
	for wasBehind := false; sleep.For(ctx, followInterval); {
		e, generation := c.peek(k)
		if e == nil {
			return
		}
		source := c.cfg.source(k.datacenter, e.answer.Service)
		isBehind := source.Current && !source.confirms(e)
		switch {
		case !source.Far:
			return
		case source.Current && !isBehind:
			c.noteConfirmed(e, source.Age)
		case isBehind && wasBehind && c.mayRepair(k): // the watch's reply usually arrives with the view's change
			r := c.newRun(authdns.PreparedQuery{Datacenter: k.datacenter, Name: k.name}, generation)
			r.version, r.session, r.unasked = source.Version, source.Session, true
			if c.start(r) {
				<-r.done // a stored result ends ctx, and gets a watch of its own
			}
		}
		wasBehind = isBehind
	}
}

// mayRepair reports whether follow may run the query, and counts that run.
func (c *Cache) mayRepair(k key) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entry(k)
	if e == nil || e.repairs >= maxRepairs || time.Since(e.used) >= c.cfg.Idle {
		return false
	}
	e.repairs++
	return true
}

// peek is like get, but does not mark the query as used.
func (c *Cache) peek(k key) (_ *entry, generation uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entry(k); e != nil {
		return new(*e), c.generation
	}
	return nil, c.generation
}

// noteConfirmed records that a view of the given age has confirmed seen, which is a copy of an entry.
func (c *Cache) noteConfirmed(seen *entry, age time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entry(seen.key); e != nil && e.watch == seen.watch {
		e.viewed, e.repairs = c.cfg.Clock.Now().Add(-age), 0
	}
}
