package recurse

import (
	"container/list"
	"sync"
	"time"
)

// cache is an LRU cache of upstream answers, bounded by entry count and total size.
type cache struct {
	maxEntries, maxBytes int
	maxStale             time.Duration

	mu    sync.Mutex
	epoch uint64 // incremented by clear
	byKey map[string]*list.Element
	lru   list.List // of *entry, the most recently used first
	bytes int
}

// entry is a cached answer. All fields except retry are immutable.
type entry struct {
	key     string
	answer  reply
	at      time.Time // when the reply was received
	expires time.Time // when the answer becomes stale
	retry   time.Time // earliest time to retry after a failed refresh
}

// entryOverhead is the approximate size of an entry without its key and message: the structs
// and its share of the list and the map.
const entryOverhead = 256

func (h *entry) size() int { return 2*len(h.key) + len(h.answer.wire) + entryOverhead }

func newCache(l *Limits) *cache {
	return &cache{maxEntries: l.CacheEntries, maxBytes: l.CacheBytes, maxStale: l.MaxStale, byKey: map[string]*list.Element{}}
}

// get returns the cached answer, whether it is fresh, and whether to ask the upstreams.
func (c *cache) get(key string, now time.Time) (h *entry, fresh, ask bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.byKey[key]
	if !ok {
		return nil, false, true
	}
	h = e.Value.(*entry)
	if now.After(h.expires.Add(c.maxStale)) {
		c.remove(e)
		return nil, false, true
	}
	c.lru.MoveToFront(e)
	fresh = now.Before(h.expires)
	return h, fresh, !fresh && !now.Before(h.retry)
}

// put stores an answer, unless clear was called since the given epoch.
func (c *cache) put(epoch uint64, h *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch != c.epoch || h.size() > c.maxBytes || c.maxEntries == 0 {
		return
	}
	if e, ok := c.byKey[h.key]; ok {
		c.remove(e)
	}
	c.byKey[h.key] = c.lru.PushFront(h)
	c.bytes += h.size()
	for c.lru.Len() > c.maxEntries || c.bytes > c.maxBytes {
		c.remove(c.lru.Back())
	}
}

// forget removes the entry for key when an uncacheable answer supersedes it.
func (c *cache) forget(epoch uint64, key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.byKey[key]; ok && epoch == c.epoch {
		c.remove(e)
	}
}

// failed records that an expired answer could not be refreshed.
func (c *cache) failed(key string, retry time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.byKey[key]; ok {
		e.Value.(*entry).retry = retry
	}
}

func (c *cache) remove(e *list.Element) {
	h := c.lru.Remove(e).(*entry)
	delete(c.byKey, h.key)
	c.bytes -= h.size()
}

// clear removes all entries and returns the new epoch. Answers to queries in progress will not
// be stored.
func (c *cache) clear() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.epoch++
	c.byKey = map[string]*list.Element{}
	c.lru.Init()
	c.bytes = 0
	return c.epoch
}

func (c *cache) size() (entries, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lru.Len(), c.bytes
}
