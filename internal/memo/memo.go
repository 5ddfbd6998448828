// Package memo shares a computed value among the callers that need it at about the same time.
package memo

import (
	"hash/maphash"
	"sync"
	"weak"
)

// slots is the capacity of a Table. If two keys hash to the same slot, the newer key evicts the older.
const slots = 512

// Table is a cache of weak pointers. Values last only until the next garbage collection, so no limit on their size is needed. The
// zero value is ready for use.
type Table[K comparable, V any] struct {
	mu      sync.Mutex
	seed    maphash.Seed
	entries *[slots]weak.Pointer[entry[K, V]]
}

type entry[K comparable, V any] struct {
	key   K
	value V
}

// Get returns the value that was last put for key, if the table still has it.
func (t *Table[K, V]) Get(key K) (value V, found bool) {
	t.mu.Lock()
	kept := *t.slot(key)
	t.mu.Unlock()
	if e := kept.Value(); e != nil && e.key == key {
		return e.value, true
	}
	return value, false
}

// Put caches value under key. The value must not be modified afterwards.
func (t *Table[K, V]) Put(key K, value V) {
	kept := weak.Make(&entry[K, V]{key, value})
	t.mu.Lock()
	defer t.mu.Unlock()
	*t.slot(key) = kept
}

// slot returns the table entry that key hashes to. The caller holds t.mu.
func (t *Table[K, V]) slot(key K) *weak.Pointer[entry[K, V]] {
	if t.entries == nil {
		t.seed, t.entries = maphash.MakeSeed(), new([slots]weak.Pointer[entry[K, V]])
	}
	return &t.entries[maphash.Comparable(t.seed, key)%slots]
}
