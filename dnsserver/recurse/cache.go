package recurse

import (
	"sync"
	"time"

	"consul.internal/internal/fault"
)

// CacheConfig holds the cache's settings from dns_config.
type CacheConfig struct {
	CacheSize int `hcl:"recursor_cache_size" doc:"maximum number of outside answers in the cache; 0 turns the cache off"`
}

const (
	// defaultCacheSize is several times the number of names that a large site uses in a day.
	defaultCacheSize = 100_000
	// maxCacheSize is the upper limit of CacheSize. A cache of this size would take 50 GB.
	maxCacheSize = 100_000_000
	// bytesPerAnswer is the memory budget per answer. The cache uses at most CacheSize*bytesPerAnswer bytes, so a large answer
	// counts as several. An answer with one address takes half of the budget.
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

// cache holds upstream answers, bounded in number and in total size.
//
// It evicts by the SIEVE algorithm. A cursor (the hand) moves from old entries to new ones, and removes the first entry that was
// not used since the hand last passed it. A flood of names that are queried only once therefore evicts mostly its own entries.
type cache struct {
	start time.Time // times in entries are relative to start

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

// clock converts a result of time.Now to the time since c.start, which is how entries store times.
func (c *cache) clock(now time.Time) time.Duration { return now.Sub(c.start) }

// get returns the entry for key, even if it has expired. It returns nil if there is none, or if a different route fetched it.
func (c *cache) get(key string, route uint64) *entry {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if e := c.byKey[key]; e != nil && e.route == route {
		return e
	}
	return nil
}

// tryGet returns the entry for key regardless of its route, or nil. It never blocks: it returns nil if a writer has the lock.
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
	if old := c.byKey[e.key]; old != nil { // a refresh keeps the entry's position in the list, and counts as a use
		place, e.passed = old.newer, ^uint32(0)
		c.remove(old)
	}
	maxBytes := max(int64(c.maxEntries)*bytesPerAnswer, minCacheBytes)
	for len(c.byKey) >= c.maxEntries || int64(c.bytes+e.size()) > maxBytes {
		place = &c.ring // evict may remove the entry that place pointed to
		c.evict()
	}
	e.older, e.newer = place.older, place
	e.older.newer, place.older = e, e
	c.byKey[e.key] = e
	c.bytes += e.size()
}

// maxPassed limits how many recently used entries one eviction skips, to bound its running time.
const maxPassed = 1 << 14

// evict removes one entry. The cache must not be empty.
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

// forget removes the given entries, skipping any that have already been removed or replaced.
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
	for _, e := range all { // matching is slow, so it runs without the lock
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
