package prepared

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/model/arrival"
	"consul.internal/steer"
)

// Execute returns the result of a prepared query. A watched result is served from the cache.
// Otherwise Execute runs the query. If that fails or is slow, it falls back to the cached result,
// and a slow run finishes in the background. It can be used as an authdns.Execute.
func (c *Cache) Execute(ctx context.Context, ask authdns.PreparedQuery) (authdns.Result, error) {
	return c.executeAfter(ctx, ask, 0)
}

// executeAfter is like Execute for a DNS query that has waited for some time already.
func (c *Cache) executeAfter(ctx context.Context, ask authdns.PreparedQuery, waited time.Duration) (authdns.Result, error) {
	k, clock := key{ask.Datacenter, ask.Name}, c.cfg.Clock
	old, generation := c.get(k)
	r := c.newRun(ask, generation)
	var source Source
	if old == nil {
		source = c.cfg.source(k.datacenter, "")
	} else {
		source = c.cfg.source(k.datacenter, old.answer.Service)
		switch {
		case old.watch != nil && (source.confirms(old) || old.recent(clock)):
			return old.result(!source.Current), nil
		case time.Since(old.failed) < c.cfg.RetryAfter:
			return old.result(true), nil
		case old.overdue > 0 && (source.confirms(old) || !source.Current):
			return old.result(!old.keepsUp(clock)), nil
		}
		r.version = source.Version
	}
	r.session = source.Session
	if !c.start(r) {
		c.perform(ctx, r)
	}
	far := source.Far && (source.Current || old == nil)
	c.await(ctx, r, waited, far || (old == nil && source.Local && source.Current))
	abandoned, outdated, drained := c.abandon(r)
	if drained != nil {
		old = drained
	}
	mayHaveArrived := old == nil || (old.watch != nil && !outdated)
	if abandoned && far && mayHaveArrived {
		if result, found := c.meanwhile(k); found {
			return result, nil
		}
	}
	switch {
	case abandoned && old != nil && !outdated:
		return old.result(!old.keepsUp(clock)), nil
	case abandoned:
		return authdns.Result{},
			fault.Newf(fault.Unavailable, "prepared query %q has no cached result, and no server has answered in time", ask.Name)
	case r.useOld && old != nil:
		return old.result(true), nil
	}
	return r.result, r.err
}

// await waits until r finishes or the DNS query's time is up. The limit is FarTimeout if far is set or the servers report a
// failover, and FetchTimeout otherwise.
func (c *Cache) await(ctx context.Context, r *run, waited time.Duration, far bool) {
	limit := c.cfg.FetchTimeout
	if far {
		limit = c.cfg.FarTimeout
	}
	for failsOver := r.failsOver; ; failsOver, limit = nil, c.cfg.FarTimeout {
		select {
		case <-failsOver:
			continue
		case <-r.done:
		case <-time.After(limit - waited - c.cfg.Clock.Since(r.began)):
		case <-ctx.Done():
		}
		return
	}
}

// recent reports whether the answer was confirmed within steer.StaleAfter.
func (e *entry) recent(clock boottime.Clock) bool {
	within := func(t time.Time) bool { return clock.Since(t) <= steer.StaleAfter }
	return (!e.viewed.IsZero() && within(e.viewed)) || (within(e.asOf) && (e.answer.Confirmed.IsZero() || within(e.answer.Confirmed)))
}

// keepsUp reports whether the servers are slow but working: the cached answer is recent, although it arrived after its DNS query
// had stopped waiting.
func (e *entry) keepsUp(clock boottime.Clock) bool { return e.late && e.recent(clock) }

// result returns the cached result, shuffled unless its order is significant.
func (e *entry) result(stale bool) authdns.Result {
	res := e.answer.Result
	res.Stale = res.Stale || stale
	if !e.answer.Sorted {
		res.Instances = slices.Clone(res.Instances)
		rand.Shuffle(len(res.Instances), func(i, j int) { res.Instances[i], res.Instances[j] = res.Instances[j], res.Instances[i] })
	}
	return res
}

// superseded is the generation of a run whose result must not be stored.
const superseded = math.MaxUint64

// run is one execution of a query at the servers. Cache.mu guards the fields below done.
type run struct {
	key
	ask        authdns.PreparedQuery
	generation uint64 // guarded by Cache.mu
	version    uint64 // Source.Version before the run
	session    uint64 // Source.Session before the run
	unasked    bool   // no DNS query waits for the run
	began      time.Time
	failsOver  chan struct{} // closed when the servers report that the query must fail over to other datacenters
	done       chan struct{}

	outdates  bool              // the cached result has turned out to be wrong
	drained   *entry            // a copy of the cache entry, if this run has cached drained local instances
	follows   []*arrival.Change // the changes that the agent may have confirmed during this run
	finished  bool
	abandoned bool   // the DNS query stopped waiting for this run
	delays    *entry // the entry whose overdue count includes this run, or nil
	useOld    bool   // serve the cached result instead of this run's result or error
	result    authdns.Result
	err       error
}

func (c *Cache) newRun(ask authdns.PreparedQuery, generation uint64) *run {
	return &run{
		ask: ask, key: key{ask.Datacenter, ask.Name}, generation: generation, began: c.cfg.Clock.Now(),
		done: make(chan struct{}), failsOver: make(chan struct{}),
	}
}

// start performs r in the background. It reports false if the cache is closed or has too many runs.
func (c *Cache) start(r *run) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil || len(c.running) >= c.cfg.Running {
		return false
	}
	c.running[r] = true
	c.wg.Go(func() {
		ctx, cancel := context.WithTimeout(c.ctx, c.cfg.RunTimeout)
		defer cancel()
		c.perform(ctx, r)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.running, r)
	})
	return true
}

// abandon records that the DNS query has stopped waiting for run r. Until r ends, further queries for the same name can be answered
// from the cache without waiting.
//
// abandoned is false if r had already finished. outdated is true if r has shown the cached result to be wrong. drained is
// r.drained.
func (c *Cache) abandon(r *run) (abandoned, outdated bool, drained *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.finished {
		return false, false, r.drained
	}
	r.abandoned = true
	if r.delays = c.entry(r.key); r.delays != nil {
		r.delays.overdue++
	}
	return true, r.outdates, r.drained
}

// fetchInSteps executes a prepared query. A query for the local datacenter first runs without failover, so that the DNS query
// learns early whether it must wait longer.
//
// If the first step shows that a failover is needed, a cached local result is outdated. Any drained local instances replace that
// result until the failover finds other instances.
func (c *Cache) fetchInSteps(ctx context.Context, r *run) (Answer, error) {
	first := r.ask
	first.NoFailover = r.datacenter == ""
	a, err := c.fetch(ctx, first, 0)
	if err != nil || !a.NeedsFailover {
		return a, err
	}
	kept := c.keeps(r.key)
	c.mu.Lock()
	switch e := c.entry(r.key); {
	case kept || (e != nil && e.answer.Datacenter != a.Datacenter):
	case e != nil && a.behind(&e.answer): // Do not fail over: the server lacks the local instances only because it is lagging.
		c.mu.Unlock()
		return Answer{}, fault.Newf(fault.Unavailable, "the server has older data than the cached result of prepared query %q", r.name)
	case len(a.Instances) > 0 && c.mayStore(r, &a):
		e = c.set(r.key, a)
		c.unwatch(e)
		e.used, r.drained = time.Now(), new(*e)
	case e != nil:
		c.empty(r.key, a, nil)
		r.outdates = true
	}
	c.mu.Unlock()
	close(r.failsOver)
	return c.fetch(ctx, r.ask, 0)
}

// perform executes a query and stores the outcome in the cache and in r.
func (c *Cache) perform(ctx context.Context, r *run) {
	a, err := c.fetchInSteps(ctx, r)
	kept := gone(a, err) && c.keeps(r.key)
	if r.version == 0 && err == nil {
		r.version = c.cfg.source(r.datacenter, a.Service).versionOf(&a)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	defer close(r.done)
	r.finished = true
	if r.delays != nil {
		r.delays.overdue--
	}
	r.result, r.err = a.Result, err
	if err == nil && len(a.Unknown) > 0 {
		r.err = fault.Newf(fault.Unavailable,
			"prepared query %q has no instance in the datacenters that answer, and %s does not answer", r.name, a.Unknown[0])
	}
	e, used := c.entry(r.key), time.Now()
	if r.unasked && e != nil {
		used = e.used
	}
	failed := err != nil && !gone(a, err)
	silent := e != nil && a.Service == e.answer.Service && slices.Contains(a.Unknown, e.answer.Datacenter)
	switch {
	case e != nil && e.asOf.After(r.began): // a later run has overtaken this one
		r.useOld = err != nil && !invalidates(err)
	case e != nil && (kept || failed || silent):
		e.failed, r.useOld = time.Now(), true
	case e != nil && err == nil && a.behind(&e.answer):
		r.useOld = true
	case e != nil && gone(a, err):
		c.empty(r.key, a, err)
	case err == nil && c.revives(r.key, &a):
		r.result = authdns.Result{Service: a.Service, Datacenter: a.Datacenter, Stale: true, Parent: a.Parent, Executed: a.Executed}
		r.err = cmp.Or(c.emptied[r.key].refusal, r.err)
	case err == nil && !gone(a, err) && c.mayStore(r, &a):
		// Empty results are not cached: query templates match arbitrary names, which would fill the cache.
		e = c.set(r.key, a)
		e.used, e.asOf, e.version, e.late = used, r.began, a.witnessed(c.cfg.Clock, r.version), r.abandoned || r.unasked
		c.rewatch(e, r.ask)
	}
	if d := c.denials[r.key]; d != nil && err == nil && a.Applied.Comparable(d.answer.Applied) && a.Applied.Before(d.answer.Applied) {
		return // the watch of the denial has overtaken this run
	}
	if !failed {
		delete(c.denials, r.key)
	}
	if (r.abandoned || r.unasked || r.datacenter != "") && r.generation == c.generation { // the next run at a remote datacenter may be late
		c.noteDenial(r.key, reply{a, err, r.began, r.version, r.session})
		c.watchDenial(r.key, used)
	}
}
