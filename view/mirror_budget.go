package view

import (
	"slices"
	"sync"
	"time"
)

// BudgetConfig limits the combined resources of all of an agent's mirrors.
type BudgetConfig struct {
	Subscriptions int // maximum number of subscriptions; names beyond it are fetched on every lookup
	Names         int // maximum number of names, with or without a subscription
	Bytes         int // approximate memory limit for cached names
}

// DefaultBudgetConfig returns the default limits for an agent.
func DefaultBudgetConfig() BudgetConfig {
	return BudgetConfig{
		Subscriptions: 4096,     // far more than one machine's applications use, but below the server's limit
		Names:         10000,    // about a day's worth of distinct names
		Bytes:         64 << 20, // small compared with the agent's other memory
	}
}

// Budget enforces limits shared by several mirrors. When a limit is exceeded, the least recently used names are evicted, whichever
// mirror they belong to. Those without a subscription go first.
type Budget struct {
	cfg BudgetConfig

	mu         sync.Mutex // may be locked while a mirror's mu is held, never the other way round
	bytes      map[*entry]int
	total      int
	subscribed map[*entry]struct{}
	shortage   shortage
}

func NewBudget(cfg BudgetConfig) *Budget {
	return &Budget{cfg: cfg, bytes: map[*entry]int{}, subscribed: map[*entry]struct{}{}, shortage: shortage{oversized: map[Name]time.Time{}}}
}

// subscribe reserves a subscription for an entry. It returns false if there is none
// left.
func (b *Budget) subscribe(e *entry) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.subscribed) >= b.cfg.Subscriptions {
		return false
	}
	b.subscribed[e] = struct{}{}
	return true
}

func (b *Budget) unsubscribe(e *entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.subscribed, e)
}

// leastUsed samples a few subscriptions at random and returns the least recently used one that
// satisfies mayGo, or nil.
func (b *Budget) leastUsed(mayGo func(*entry) bool) *entry {
	const sample = 16 // large enough to find a cold entry, cheap enough to run on every lookup
	b.mu.Lock()
	defer b.mu.Unlock()
	var least *entry
	n := 0
	for e := range b.subscribed { // in random order
		if mayGo(e) && (least == nil || e.used.Load() < least.used.Load()) {
			least = e
		}
		n++
		if n == sample {
			break
		}
	}
	return least
}

// charge records e's memory usage and returns the entries to evict if the budget is exceeded.
// Those entries keep counting against the budget until they are released.
func (b *Budget) charge(e *entry, bytes int) []*entry {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total += bytes - b.bytes[e]
	b.bytes[e] = bytes
	if bytes > b.cfg.Bytes { // evicting the others would not help
		b.shortage.noteOversized(e.name())
		return []*entry{e}
	}
	if len(b.shortage.oversized) > 0 {
		delete(b.shortage.oversized, e.name())
	}
	if len(b.bytes) <= b.cfg.Names && b.total <= b.cfg.Bytes {
		return nil
	}
	// Evict to 1/64 below the limits, to amortize the cost of sorting.
	names, total := b.cfg.Names-b.cfg.Names/64, b.cfg.Bytes-b.cfg.Bytes/64
	all := make([]*entry, 0, len(b.bytes))
	age := make(map[*entry]int64, len(b.bytes))
	for e := range b.bytes {
		all = append(all, e)
		age[e] = e.used.Load() // read once, because it may change while the slice is sorted
		if !e.subscribed.Load() {
			age[e] -= 1 << 40 // a relayed name is in use without any lookup here
		}
	}
	slices.SortFunc(all, func(x, y *entry) int {
		if age[x] < age[y] {
			return -1
		}
		return 1
	})
	n, left := 0, b.total
	for n < len(all) && (len(all)-n > names || left > total) {
		left -= b.bytes[all[n]]
		b.shortage.noteEviction(all[n])
		n++
	}
	return all[:n]
}

// release removes an entry from the budget.
func (b *Budget) release(e *entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total -= b.bytes[e]
	delete(b.bytes, e)
}

// HasRoom reports whether some further names fit without an eviction.
func (b *Budget) HasRoom() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.bytes) < b.cfg.Names-b.cfg.Names/128 && b.total < b.cfg.Bytes-b.cfg.Bytes/128
}

// IsHalfEmpty reports whether at least half of each limit is free. Until then, a name that is only nice to have displaces no other.
func (b *Budget) IsHalfEmpty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return 2*len(b.subscribed) < b.cfg.Subscriptions && 2*len(b.bytes) < b.cfg.Names && 2*b.total < b.cfg.Bytes
}
