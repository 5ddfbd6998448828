package prepared

import (
	"container/list"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/model/query"
)

// Answer is the result of a prepared query.
type Answer struct {
	authdns.Result
	Index  uint64 // raft index of the result
	Sorted bool   // the instance order is significant and must not be shuffled
	// Lasts is true if the result is valid for all clients until the index changes.
	Lasts bool
	// Cluster optionally identifies the raft cluster that computed the result; see
	// Config.AwaitsRestore.
	Cluster string `cbor:",omitempty"`
	// Applied, Remote and Leads are the fields of rpc.QueryExecuteReply.
	Applied query.Position `cbor:",omitempty"`
	Remote  query.Position `cbor:",omitempty"`
	Leads   bool           `cbor:"-"`
	// Confirmed is when the instances were last known to be current, by Config.Clock.
	Confirmed time.Time `cbor:"-"`
	// Lagging is true if the answering server may lack committed writes. It is set only for results from the queried datacenter,
	// not after a failover.
	Lagging bool `cbor:"-"`
	// NeedsFailover is true if the query would have failed over, but authdns.PreparedQuery.NoFailover prevented it. The result is
	// empty or has only drained instances.
	NeedsFailover bool `cbor:"-"`
	// Unknown lists the datacenters that could not be reached. It is set only if no reachable datacenter has an instance.
	Unknown []string `cbor:"-"`

	refusal error // set only in a tombstone whose result was not empty, but refused
}

// ErrRefused is wrapped by a Fetch error when the query's ACL token is invalid. It causes the
// cached result to be dropped.
var ErrRefused = errors.New("the servers do not accept the ACL token of the prepared query: update the query with a valid Token")

// Fetch executes a prepared query. A nonzero after argument makes it a blocking query, which
// returns once the result's index exceeds that value or a timeout expires.
type Fetch func(ctx context.Context, ask authdns.PreparedQuery, after uint64) (Answer, error)

// Cache executes prepared queries and caches their results. It is safe for concurrent use.
type Cache struct {
	cfg   Config
	fetch Fetch

	mu         sync.Mutex
	entries    map[key]*list.Element // element values are *entry
	emptied    map[key]Answer        // tombstones of entries whose result became empty; at most Config.Names
	denials    map[key]*denial       // at most Config.Names
	awaited    map[key]time.Time     // the watched denials, with the time of the last query for each
	rejections map[key]rejection     // at most Config.Names
	lru        *list.List            // most recently used first
	instances  int                   // total number of instances across all entries
	watched    int                   // number of watched entries
	running    map[*run]bool         // the executions in the background
	generation uint64                // incremented by Forget
	owner      string                // identifies the ACL token used to fetch the results
	eviction   Eviction
	dirty      chan struct{} // signals that the cache file needs rewriting

	hasFile          atomic.Bool
	changes, written atomic.Uint64 // how many changes there have been, and how many of them the file has

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

type key struct{ datacenter, name string }

// entry is the cached result of a query. It is guarded by Cache.mu.
type entry struct {
	key
	answer  Answer
	asOf    time.Time // when the answer was confirmed; zero if it was loaded from the cache file
	viewed  time.Time // when the answer or an earlier one was current according to the view; see follow
	watch   *watch    // keeps the answer up to date; optional
	version uint64    // Source.Version at asOf
	late    bool      // the answer came after its DNS query had stopped waiting
	overdue int       // number of unfinished executions that DNS queries have stopped waiting for
	repairs int       // number of runs that follow has started since the last query or confirmation
	used    time.Time // time of the last query
	failed  time.Time // time of the last failed fetch; zero after a success
}

func New(cfg Config, fetch Fetch) *Cache {
	c := &Cache{cfg: cfg, rejections: map[key]rejection{}, entries: map[key]*list.Element{}, lru: list.New(), dirty: make(chan struct{}, 1)}
	c.emptied, c.denials, c.awaited, c.running = map[key]Answer{}, map[key]*denial{}, map[key]time.Time{}, map[*run]bool{}
	c.fetch = c.sparing(fetch)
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

// get marks a query as used and returns a copy of its entry, or nil. It also returns c.generation, with which the caller can detect
// a later call to Forget.
func (c *Cache) get(k key) (_ *entry, generation uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	el, ok := c.entries[k]
	if !ok {
		return nil, c.generation
	}
	c.lru.MoveToFront(el)
	e := el.Value.(*entry)
	e.used, e.repairs = time.Now(), 0
	return new(*e), c.generation
}

// floor returns the position of a query's last result, which may have been empty.
func (c *Cache) floor(k key) query.Position {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entry(k); e != nil {
		return e.answer.floor()
	}
	emptied := c.emptied[k]
	return emptied.floor()
}

// entry returns the entry of a query, or nil. The caller holds c.mu.
func (c *Cache) entry(k key) *entry {
	if el, ok := c.entries[k]; ok {
		return el.Value.(*entry)
	}
	return nil
}

// set replaces the answer of an entry. It drops the least recently used entries if the cache is
// full.
func (c *Cache) set(k key, a Answer) *entry {
	a.Instances = slices.Clip(a.Instances)
	delete(c.emptied, k)
	delete(c.denials, k)
	el, ok := c.entries[k]
	if !ok {
		el = c.lru.PushFront(&entry{key: k})
		c.entries[k] = el
	}
	e := el.Value.(*entry)
	if !ok || !a.same(&e.answer) {
		c.markDirty()
	}
	c.instances += len(a.held()) - len(e.answer.held())
	e.answer, e.failed = a, time.Time{}
	for last := c.lru.Back(); last != el && (len(c.entries) > c.cfg.Names || c.instances > c.cfg.Instances); last = c.lru.Back() {
		if victim := last.Value.(*entry); c.instances > c.cfg.Instances && time.Since(victim.used) < c.cfg.Idle {
			c.eviction = Eviction{Query: victim.name, Limit: c.cfg.Instances, At: time.Now()}
		}
		c.drop(last)
	}
	return e
}

// Eviction describes a result that was dropped while it was in use, because the cache had too many instances.
type Eviction struct {
	Query string
	Limit int // Config.Instances
	At    time.Time
}

// LastEviction returns the last Eviction. ok is false if there was none in the last 15 minutes.
func (c *Cache) LastEviction() (_ Eviction, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.eviction, time.Since(c.eviction.At) < 15*time.Minute
}

// empty drops the entry of a query that now returns no instances or an invalidating error. It leaves a tombstone in c.emptied, so
// that a lagging server cannot bring the instances back.
func (c *Cache) empty(k key, a Answer, err error) {
	if err != nil {
		a = c.entry(k).answer
	}
	if errors.Is(err, fault.NotFound) { // only an up-to-date server returns NotFound
		a.Index, a.Confirmed, err = a.Index+1, c.cfg.Clock.Now(), nil
	}
	c.drop(c.entries[k])
	if len(c.emptied) >= c.cfg.Names {
		clear(c.emptied)
	}
	c.emptied[k] = Answer{
		Result: authdns.Result{Datacenter: a.Datacenter}, Confirmed: a.Confirmed, Index: a.Index, Cluster: a.Cluster,
		Applied: a.Applied, Remote: a.Remote, refusal: err,
	}
}

// revives reports whether answer a is older than the query's tombstone in c.emptied, and so would bring back removed instances. The
// caller holds c.mu.
func (c *Cache) revives(k key, a *Answer) bool {
	emptied := c.emptied[k]
	return a.predates(&emptied) || (a.Datacenter == emptied.Datacenter && a.behind(&emptied))
}

func (c *Cache) drop(el *list.Element) {
	e := c.lru.Remove(el).(*entry)
	delete(c.entries, e.key)
	c.unwatch(e)
	c.instances -= len(e.answer.held())
	c.markDirty()
}

// witnessed returns the given Source.Version if the answer is known to reflect it. It returns 0 if the answering server was
// lagging.
func (a *Answer) witnessed(clock boottime.Clock, version uint64) uint64 {
	const lagging = 100 * time.Millisecond // a follower receives a message from its leader at least this often
	if !a.Confirmed.IsZero() && clock.Since(a.Confirmed) > lagging {
		return 0
	}
	return version
}

// invalidates reports whether an error means that cached results must not be used.
func invalidates(err error) bool {
	return errors.Is(err, fault.NotFound) || errors.Is(err, fault.Denied) || errors.Is(err, ErrRefused) || isRejection(err)
}

// gone reports whether a fetch returned no instances or an error that invalidates the cache entry.
func gone(a Answer, err error) bool { return (err == nil && len(a.Instances) == 0) || invalidates(err) }

// keeps reports whether the cached result for k should be retained although the servers no longer return it. That is the case while
// a rebuilt cluster may be waiting for its data to be restored.
func (c *Cache) keeps(k key) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	el, ok := c.entries[k]
	return ok && c.cfg.AwaitsRestore != nil && c.cfg.AwaitsRestore(el.Value.(*entry).answer.Cluster)
}

// Forget drops all results after a change of the ACL token, because the new token may not be allowed to read them. The owner
// argument identifies the new token.
func (c *Cache) Forget(owner string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.owner = owner
	c.generation++
	clear(c.emptied)
	clear(c.denials)
	c.markDirty() // rewrite the file for the new owner even if the cache is empty
	for el := c.lru.Front(); el != nil; el = c.lru.Front() {
		c.drop(el)
	}
}
