package prepared

import (
	"container/list"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"consul.internal/dnsserver/zone"
	"consul.internal/internal/fault"
)

// Answer is the result of a prepared query.
type Answer struct {
	zone.Result
	Index  uint64 // raft index of the result
	Sorted bool   // the instance order is significant and must not be shuffled
	// Lasts is true if the result is valid for all clients until the index changes.
	Lasts bool
	// Cluster optionally identifies the raft cluster that computed the result; see
	// Config.AwaitsRestore.
	Cluster string `cbor:",omitempty"`
}

// ErrRefused is wrapped by a Fetch error when the query's ACL token is invalid. It causes the
// cached result to be dropped.
var ErrRefused = errors.New("the servers do not accept the ACL token of the prepared query: update the query with a valid Token")

// Fetch executes a prepared query. A nonzero after argument makes it a blocking query, which
// returns once the result's index exceeds that value or a timeout expires.
type Fetch func(ctx context.Context, ask zone.PreparedQuery, after uint64) (Answer, error)

// Cache executes prepared queries and caches their results. It is safe for concurrent use.
type Cache struct {
	cfg   Config
	fetch Fetch

	mu         sync.Mutex
	entries    map[key]*list.Element // element values are *entry
	lru        *list.List            // most recently used first
	instances  int                   // total number of instances across all entries
	watched    int                   // number of watched entries
	generation uint64                // incremented by Forget
	owner      string                // identifies the ACL token used to fetch the results
	dirty      chan struct{}         // signals that the cache file needs rewriting

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

type key struct{ datacenter, name string }

// entry is the cached result of a query. It is guarded by Cache.mu.
type entry struct {
	key
	answer  Answer
	watched bool      // a blocking query keeps the answer up to date
	used    time.Time // time of the last query
	failed  time.Time // time of the last failed fetch; zero after a success
}

// New returns an empty Cache.
func New(cfg Config, fetch Fetch) *Cache {
	c := &Cache{cfg: cfg, fetch: fetch, entries: map[key]*list.Element{}, lru: list.New(), dirty: make(chan struct{}, 1)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Close stops watching results. Execute still works afterwards.
func (c *Cache) Close() error {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.wg.Wait()
	return nil
}

// Execute returns the result of a prepared query. A watched result is served from the cache.
// Otherwise Execute runs the query and, on failure, falls back to the cached result, marked as
// stale. It can be used as a zone.Execute.
func (c *Cache) Execute(ctx context.Context, ask zone.PreparedQuery) (zone.Result, error) {
	k := key{ask.Datacenter, ask.Name}
	old, use, generation := c.get(k)
	if use {
		return old, nil
	}
	bounded, cancel := ctx, context.CancelFunc(func() {})
	if old.Stale {
		bounded, cancel = context.WithTimeout(ctx, c.cfg.FetchTimeout)
	}
	defer cancel()
	a, err := c.fetch(bounded, ask, 0)
	switch {
	case old.Stale && gone(a, err) && c.keeps(k): // treat as a failure and serve the stale result
	case err == nil && len(a.Instances) == 0:
		c.forget(k) // otherwise any name that a template matches would take memory
		return a.Result, nil
	case err == nil:
		c.put(k, a, ask, generation)
		return a.Result, nil
	case invalidates(err):
		c.forget(k)
		return zone.Result{}, err
	}
	if c.failed(k); old.Stale {
		return old, nil
	}
	return zone.Result{}, err
}

// get returns the cached result of a query, marked as stale unless it is watched. If use is
// true, the query need not be executed. The caller passes the returned generation to put.
func (c *Cache) get(k key) (res zone.Result, use bool, generation uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	el, ok := c.entries[k]
	if !ok {
		return zone.Result{}, false, c.generation
	}
	c.lru.MoveToFront(el)
	e := el.Value.(*entry)
	e.used = time.Now()
	res = e.answer.Result
	if !e.answer.Sorted {
		res.Instances = slices.Clone(res.Instances)
		rand.Shuffle(len(res.Instances), func(i, j int) { res.Instances[i], res.Instances[j] = res.Instances[j], res.Instances[i] })
	}
	if e.watched {
		return res, true, c.generation
	}
	res.Stale = true
	return res, !e.failed.IsZero() && e.used.Sub(e.failed) < c.cfg.RetryAfter, c.generation
}

// put caches a new result and starts to watch it if possible. It does nothing if Forget was
// called after get returned the generation.
func (c *Cache) put(k key, a Answer, ask zone.PreparedQuery, generation uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if generation != c.generation {
		return
	}
	e := c.set(k, a)
	e.used = time.Now()
	if !a.Lasts || e.watched || c.watched >= c.cfg.Watched || c.ctx.Err() != nil {
		return
	}
	e.watched = true
	c.watched++
	c.wg.Go(func() { c.watch(e, ask, a.Index) })
}

// set replaces the answer of an entry. It drops the least recently used entries if the cache is
// full.
func (c *Cache) set(k key, a Answer) *entry {
	a.Instances = slices.Clip(a.Instances)
	el, ok := c.entries[k]
	if !ok {
		el = c.lru.PushFront(&entry{key: k})
		c.entries[k] = el
	}
	e := el.Value.(*entry)
	if !ok || !a.same(&e.answer) {
		c.markDirty()
	}
	c.instances += len(a.Instances) - len(e.answer.Instances)
	e.answer, e.failed = a, time.Time{}
	for last := c.lru.Back(); last != el && (len(c.entries) > c.cfg.Names || c.instances > c.cfg.Instances); last = c.lru.Back() {
		c.drop(last)
	}
	return e
}

func (c *Cache) drop(el *list.Element) {
	e := c.lru.Remove(el).(*entry)
	delete(c.entries, e.key)
	c.instances -= len(e.answer.Instances)
	c.markDirty()
}

func (c *Cache) forget(k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if el, ok := c.entries[k]; ok {
		c.drop(el)
	}
}

// invalidates reports whether an error means that cached results must not be used.
func invalidates(err error) bool {
	return errors.Is(err, fault.NotFound) || errors.Is(err, fault.Denied) || errors.Is(err, ErrRefused)
}

// gone reports whether a fetch returned no instances or an error that invalidates the cache entry.
func gone(a Answer, err error) bool { return err == nil && len(a.Instances) == 0 || invalidates(err) }

// keeps reports whether to retain a cached result that the servers no longer have, because they
// may be awaiting a restore.
func (c *Cache) keeps(k key) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	el, ok := c.entries[k]
	return ok && c.cfg.AwaitsRestore != nil && c.cfg.AwaitsRestore(el.Value.(*entry).answer.Cluster)
}

// Forget drops all results and records the new owner, whose ACL token may not allow reading them.
func (c *Cache) Forget(owner string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.owner = owner
	c.generation++
	c.markDirty() // rewrite the file for the new owner even if the cache is empty
	for el := c.lru.Front(); el != nil; el = c.lru.Front() {
		c.drop(el)
	}
}

func (c *Cache) failed(k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if el, ok := c.entries[k]; ok {
		el.Value.(*entry).failed = time.Now()
	}
}

// watch keeps an answer up to date by blocking queries. It stops if the query is no longer
// used, fails, or has a result that depends on the client.
func (c *Cache) watch(e *entry, ask zone.PreparedQuery, index uint64) {
	for {
		a, err := c.fetch(c.ctx, ask, index)
		if !c.update(e, a, err) {
			return
		}
		index = a.Index
		c.sleep(c.cfg.MinInterval)
	}
}

// update stores the result of a blocking query and reports whether to continue.
func (c *Cache) update(e *entry, a Answer, err error) bool {
	lost := gone(a, err)
	kept := lost && c.keeps(e.key)
	c.mu.Lock()
	defer c.mu.Unlock()
	el, there := c.entries[e.key]
	there = there && el.Value.(*entry) == e
	switch {
	case kept:
	case there && lost:
		c.drop(el)
	case there && err == nil:
		c.set(e.key, a)
	}
	if there && !lost && err == nil && a.Lasts && time.Since(e.used) < c.cfg.Idle && c.ctx.Err() == nil {
		return true
	}
	e.watched = false
	c.watched--
	return false
}
