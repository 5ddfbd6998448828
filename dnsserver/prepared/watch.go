package prepared

import (
	"context"
	"time"

	"consul.internal/dnsserver/authdns"
)

// watch is a series of blocking queries that keeps an answer up to date.
type watch struct{ stop context.CancelFunc }

// rewatch starts a watch at the index of e's current answer, if the answer can be watched and the limit allows. It first stops any
// existing watch, because that watch has missed a change. The caller holds c.mu.
func (c *Cache) rewatch(e *entry, ask authdns.PreparedQuery) {
	c.unwatch(e)
	if !e.answer.Lasts || c.watched >= c.cfg.Watched || c.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithCancel(c.ctx)
	w, index, service := &watch{cancel}, e.answer.Index, e.answer.Service
	e.watch = w
	c.watched++
	c.wg.Go(func() { c.follow(ctx, e.key) })
	c.wg.Go(func() {
		defer cancel()
		for {
			r := c.fetchChange(ctx, ask, index, service)
			if !c.update(e, w, r) {
				return
			}
			index, service = r.Index, r.Service
			c.sleep(c.cfg.MinInterval)
		}
	})
}

// reply is the outcome of an execution, and how current it is.
type reply struct {
	Answer
	err     error
	asOf    time.Time
	version uint64 // Source.Version at asOf, or 0
	session uint64 // Source.Session before the call
}

// fetchChange makes one blocking query for a result of the given service.
func (c *Cache) fetchChange(ctx context.Context, ask authdns.PreparedQuery, index uint64, service string) reply {
	began, before := c.cfg.Clock.Now(), c.cfg.source(ask.Datacenter, "")
	a, err := c.fetch(ctx, ask, index)
	// The reply may have been on its way for long, so it is only as recent as the view that confirms it.
	after := c.cfg.source(ask.Datacenter, service)
	asOf := c.cfg.Clock.Now().Add(-after.Age)
	// If this process was suspended during the call, the reply may be much older than it seems. A stale view or a new
	// session is a sign of that, so date the reply from the start of the call.
	if after.Session != before.Session || after.versionOf(&a) != after.Version {
		asOf, after.Version = began, 0
	} else if !after.Current || asOf.Before(began) {
		asOf = began
	}
	return reply{a, err, asOf, after.Version, before.Session}
}

// unwatch ends the watch of an entry, if it has one. The caller holds c.mu.
func (c *Cache) unwatch(e *entry) {
	if e.watch != nil {
		e.watch.stop()
		e.watch = nil
		c.watched--
	}
}

// update stores the result of a blocking query and reports whether to continue. A watch stops if
// the query is no longer used, fails, or has a result that depends on the client.
func (c *Cache) update(e *entry, w *watch, r reply) bool {
	a, err := r.Answer, r.err
	lost := gone(a, err)
	kept := lost && c.keeps(e.key)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case e.watch != w:
		return false
	case kept, err == nil && a.behind(&e.answer):
	case lost:
		c.empty(e.key, a, err)
		c.noteDenial(e.key, r)
		c.watchDenial(e.key, e.used)
	case err == nil:
		c.set(e.key, a)
		e.asOf, e.version = r.asOf, a.witnessed(c.cfg.Clock, r.version)
		if a.Lasts && time.Since(e.used) < c.cfg.Idle && c.ctx.Err() == nil {
			return true
		}
	}
	c.unwatch(e)
	return false
}
