package recurse

import (
	"sync"
	"time"

	"consul.internal/internal/fault"
)

// CacheConfig holds the keys of the cache.
type CacheConfig struct {
	CacheSize int `hcl:"recursor_cache_size" doc:"maximum number of outside answers in the cache; 0 turns the cache off"`
}

const (
	// defaultCacheSize is several times the number of names that a large site uses in a day.
	defaultCacheSize = 100_000
	// maxCacheSize would take 50 GB.
	maxCacheSize = 100_000_000
	// bytesPerAnswer times the cache's size limits its memory, so large answers count as several. An address takes half of that.
	bytesPerAnswer = 512
	// minCacheBytes lets a small cache hold the largest answers.
	minCacheBytes = 1 << 20
)

func (c CacheConfig) validate() error {
	if c.CacheSize < 0 || c.CacheSize > maxCacheSize {
		return fault.InKey("dns_config.recursor_cache_size",
			"dns_config.recursor_cache_size cannot be %d: use a number of answers from 0 to %d", c.CacheSize, maxCacheSize)
	}
	return nil
}

// cache holds the answers of upstreams. It is bounded by their number and their total size.
//
// It evicts by the SIEVE algorithm. A hand moves from old entries to new ones, and removes the first that was not used since the
// hand last passed it. During a flood of names that are asked once, the hand stays among those.
type cache struct {
	start time.Time // the zero of the entries' times

	mu         sync.RWMutex
	maxEntries int
	epoch      uint64 // counts the flushes
	byKey      map[string]*entry
	ring       entry // the head of a circular list; ring.newer is the oldest entry
	hand       *entry
	bytes      int
}

func newCache(cfg CacheConfig) *cache {
	c := &cache{start: time.Now()}
	c.reset(cfg)
	return c
}

// clock converts a result of time.Now to the time of the entries.
func (c *cache) clock(now time.Time) time.Duration { return now.Sub(c.start) }

// get returns the entry that a route has fetched, fresh or not, or nil.
func (c *cache) get(key string, route uint64) *entry {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if e := c.byKey[key]; e != nil && e.route == route {
		return e
	}
	return nil
}

// tryGet returns the entry of any route, or nil. It also returns nil instead of waiting for a writer.
func (c *cache) tryGet(key []byte) *entry {
	if !c.mu.TryRLock() {
		return nil
	}
	e := c.byKey[string(key)]
	c.mu.RUnlock()
	return e
}

// put stores an entry, unless there was a flush since the given epoch.
func (c *cache) put(epoch uint64, e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch != c.epoch || c.maxEntries == 0 {
		return
	}
	place := &c.ring
	if old := c.byKey[e.key]; old != nil { // a refresh keeps the name's place, and counts as a use
		place, e.passed = old.newer, ^uint32(0)
		c.remove(old)
	}
	maxBytes := max(int64(c.maxEntries)*bytesPerAnswer, minCacheBytes)
	for len(c.byKey) >= c.maxEntries || int64(c.bytes+e.size()) > maxBytes {
		place = &c.ring // the eviction may remove the other one
		c.evict()
	}
	e.older, e.newer = place.older, place
	e.older.newer, place.older = e, e
	c.byKey[e.key] = e
	c.bytes += e.size()
}

// maxPassed limits the entries that one eviction spares, and so its time.
const maxPassed = 1 << 14

// evict removes one entry of a cache that is not empty.
func (c *cache) evict() {
	for spared := 0; ; c.hand = c.hand.newer {
		e := c.hand
		if e == &c.ring {
			continue
		}
		uses := e.uses.Load()
		if uses == e.passed || spared == maxPassed {
			c.remove(e)
			return
		}
		e.passed = uses
		spared++
	}
}

func (c *cache) remove(e *entry) {
	if c.hand == e {
		c.hand = e.newer
	}
	e.older.newer, e.newer.older = e.newer, e.older
	e.older, e.newer = nil, nil
	delete(c.byKey, e.key)
	c.bytes -= e.size()
}

// forget removes the entries that are still in the cache.
func (c *cache) forget(entries ...*entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		if c.byKey[e.key] == e {
			c.remove(e)
		}
	}
}

// empty removes all entries and applies a configuration. It returns the new epoch.
func (c *cache) empty(cfg CacheConfig) (epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reset(cfg)
	c.epoch++
	return c.epoch
}

func (c *cache) reset(cfg CacheConfig) {
	c.maxEntries, c.byKey, c.bytes = cfg.CacheSize, map[string]*entry{}, 0
	c.ring.older, c.ring.newer, c.hand = &c.ring, &c.ring, &c.ring
}

// flush removes the entries that match. It returns their number and the new epoch.
func (c *cache) flush(match func(*entry) bool) (removed int, epoch uint64) {
	c.mu.Lock()
	c.epoch++
	epoch = c.epoch
	all := make([]*entry, 0, len(c.byKey))
	for _, e := range c.byKey {
		all = append(all, e)
	}
	c.mu.Unlock()
	matched := all[:0]
	for _, e := range all { // without the lock, since it takes a while
		if match(e) {
			matched = append(matched, e)
		}
	}
	c.forget(matched...)
	return len(matched), epoch
}

func (c *cache) size() (entries, bytes int) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.byKey), c.bytes
}
