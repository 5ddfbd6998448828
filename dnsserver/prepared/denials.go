package prepared

import (
	"errors"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/model/query"
)

// Empty results are not cached, so each DNS query runs the prepared query again. But on a far or busy path every such run ends after
// Config.FarTimeout, and the name would be SERVFAIL for ever. So the cache remembers the last empty result, and uses it when a run is late.
//
// A blocking query watches the denial of a remote query. Its reply can be a round trip or a lost packet behind the view, and until it
// arrives the denial is stale, as a result with instances is. Without a watch, a later change of the service ends the denial (R1).

// denial is the last result of a query without instances. It is immutable.
type denial struct {
	entry
	session uint64 // Source.Session when the result was requested
}

// noteDenial remembers the outcome of a query that has no cached result, if that outcome means "no instance". The caller holds c.mu.
func (c *Cache) noteDenial(k key, r reply) {
	empty := r.err == nil && len(r.Instances) == 0 && len(r.Unknown) == 0 && !r.NeedsFailover
	if c.entry(k) != nil || (!empty && !errors.Is(r.err, fault.NotFound)) {
		return
	}
	if len(c.denials) >= c.cfg.Names {
		clear(c.denials)
	}
	c.denials[k] = &denial{entry{key: k, answer: r.Answer, asOf: r.asOf, version: r.version, late: true}, r.session}
}

// covers reports whether the view has no change of the service that the denial lacks. The denial may be ahead of the view.
func (d *denial) covers(s Source) bool {
	applied := d.answer.Applied
	sameLog := s.Session == d.session || applied.Comparable(query.Position{Cluster: s.Cluster})
	return s.Version == d.version || (sameLog && applied.Index != 0 && s.Index <= applied.Index)
}

// meanwhile returns the result for a DNS query whose run is late. That is the remembered denial, or the cached instances, which a watch may
// have delivered during the wait.
func (c *Cache) meanwhile(k key) (_ authdns.Result, found bool) {
	if e, _ := c.get(k); e != nil {
		return e.result(!e.recent(c.cfg.Clock)), true
	}
	c.mu.Lock()
	d := c.denials[k]
	_, watched := c.awaited[k]
	c.mu.Unlock()
	switch {
	case d == nil:
		return authdns.Result{}, false
	case d.recent(c.cfg.Clock):
		return d.result(false), true
	case d.answer.Service == "":
		return d.result(true), true
	}
	source := c.cfg.source(k.datacenter, d.answer.Service)
	followed, covered := watched && source.Current, d.covers(source)
	return d.result(!followed || !covered), followed || covered
}

// watchDenial watches the denial of a remote query, if there is one and the limit allows. used is the time of the last DNS query. The
// caller holds c.mu.
func (c *Cache) watchDenial(k key, used time.Time) {
	if _, watched := c.awaited[k]; watched {
		c.awaited[k] = used
		return
	}
	d := c.denials[k]
	if k.datacenter == "" || d == nil || !d.answer.Lasts || len(c.awaited) >= c.cfg.Awaited || c.ctx.Err() != nil {
		return
	}
	c.awaited[k] = used
	r := c.beginWait(k)
	c.wg.Go(func() {
		for last := d.answer; r != nil; {
			next := c.fetchChange(c.ctx, r.ask, last.Index, last.Service)
			if r, last = c.updateDenial(r, next), next.Answer; r != nil {
				c.sleep(c.cfg.MinInterval)
			}
		}
	})
}

// beginWait returns the run for a blocking query, which Refresh tells about confirmed changes. The caller holds c.mu.
func (c *Cache) beginWait(k key) *run {
	r := c.newRun(authdns.PreparedQuery{Datacenter: k.datacenter, Name: k.name}, c.generation)
	c.running[r] = true
	return r
}

// updateDenial stores the reply to the blocking query r. It returns the next run, or nil if the watch ends.
func (c *Cache) updateDenial(r *run, next reply) *run {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.running, r)
	d, used := c.denials[r.key], c.awaited[r.key]
	switch {
	case d == nil, r.generation != c.generation, !next.Lasts:
	case len(next.Instances) == 0:
		c.noteDenial(r.key, next)
		if time.Since(used) < c.cfg.Idle && c.ctx.Err() == nil {
			return c.beginWait(r.key)
		}
	case !next.predates(&d.answer) && !c.revives(r.key, &next.Answer) && c.mayStore(r, &next.Answer):
		e := c.set(r.key, next.Answer)
		e.used, e.asOf, e.version = used, next.asOf, next.witnessed(c.cfg.Clock, next.version)
		c.rewatch(e, r.ask)
	}
	delete(c.awaited, r.key)
	return nil
}
