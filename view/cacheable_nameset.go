package view

import (
	"iter"
	"sync/atomic"
)

// nameSet is a set of name hashes, stored in an open-addressing table. Readers take no lock;
// calls to add and remove must be serialized.
type nameSet struct {
	slots atomic.Pointer[[]atomic.Uint64]
	used  int // occupied slots, including tombstones
	size  int
	total uint64 // sum of the hashes
}

// Sentinel slot values.
const (
	slotFree = iota
	slotGone
	slotHash // smallest value that represents a hash
)

// minNames is the initial number of slots, which must be a power of two.
const minNames = 64

func newNameSet() *nameSet {
	s := &nameSet{}
	s.resize(minNames)
	return s
}

// slotValue maps a hash to its stored form, which never equals slotFree or slotGone.
func slotValue(hash uint64) uint64 {
	if hash < slotHash {
		return hash + slotHash
	}
	return hash
}

func (s *nameSet) has(hash uint64) bool {
	if s == nil {
		return false
	}
	hash = slotValue(hash)
	slots := *s.slots.Load()
	mask := uint64(len(slots) - 1)
	for at := hash & mask; ; at = (at + 1) & mask {
		switch slots[at].Load() {
		case hash:
			return true
		case slotFree:
			return false
		}
	}
}

func (s *nameSet) add(hash uint64) {
	if s.has(hash) {
		return
	}
	slots := *s.slots.Load()
	if 4*(s.used+1) > 3*len(slots) {
		n := len(slots)
		if 2*(s.size+1) > n {
			n *= 2
		}
		slots = s.resize(n)
	}
	s.insert(slots, slotValue(hash))
	s.total += slotValue(hash)
}

func (s *nameSet) insert(slots []atomic.Uint64, hash uint64) {
	mask := uint64(len(slots) - 1)
	at := hash & mask
	for slots[at].Load() != slotFree {
		at = (at + 1) & mask
	}
	slots[at].Store(hash)
	s.used++
	s.size++
}

func (s *nameSet) remove(hash uint64) {
	hash = slotValue(hash)
	slots := *s.slots.Load()
	mask := uint64(len(slots) - 1)
	for at := hash & mask; ; at = (at + 1) & mask {
		switch slots[at].Load() {
		case hash:
			slots[at].Store(slotGone)
			s.size--
			s.total -= hash
			return
		case slotFree:
			return
		}
	}
}

// len returns the number of hashes. Only the writer may call it.
func (s *nameSet) len() int {
	if s == nil {
		return 0
	}
	return s.size
}

// sum returns the sum of the hashes. Only the writer may call it.
func (s *nameSet) sum() uint64 {
	if s == nil {
		return 0
	}
	return s.total
}

// all iterates over the hashes. Only the writer may call it.
func (s *nameSet) all() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		if s == nil {
			return
		}
		slots := *s.slots.Load()
		for i := range slots {
			if h := slots[i].Load(); h >= slotHash && !yield(h) {
				return
			}
		}
	}
}

// resize rehashes the set into n slots. Readers use the old slots in the meantime.
func (s *nameSet) resize(n int) []atomic.Uint64 {
	slots := make([]atomic.Uint64, n)
	var old []atomic.Uint64
	if p := s.slots.Load(); p != nil {
		old = *p
	}
	s.used, s.size = 0, 0
	for i := range old {
		if h := old[i].Load(); h >= slotHash {
			s.insert(slots, h)
		}
	}
	s.slots.Store(&slots)
	return slots
}
