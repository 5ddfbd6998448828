package readcache

import (
	"container/list"
	"crypto/sha256"
	"sync"
	"time"
)

const (
	// maxBytes limits the memory of all replies.
	maxBytes = 32 << 20
	// entryOverhead estimates the memory that an entry takes beside its reply.
	entryOverhead = 320
)

// key is the hash of an operation and its request, including the token.
type key [sha256.Size]byte

// entry is the last reply to a request. It never changes.
type entry struct {
	key       key
	reply     []byte // encoded, so that its size is known and each caller gets a copy
	index     uint64
	confirmed time.Time // when the reply was current
	rights    rights    // of the token at that time
}

func (e *entry) size() int { return cap(e.reply) + entryOverhead }

// store keeps the most recently used entries that fit into maxBytes. It is safe for concurrent use.
type store struct {
	mu      sync.Mutex
	entries map[key]*list.Element
	lru     list.List // of *entry, most recently used first
	bytes   int
}

// get returns the entry of k, or nil.
func (s *store) get(k key) *entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	el := s.entries[k]
	if el == nil {
		return nil
	}
	s.lru.MoveToFront(el)
	return el.Value.(*entry)
}

func (s *store) put(e *entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(s.entries[e.key])
	s.entries[e.key] = s.lru.PushFront(e)
	s.bytes += e.size()
	for s.bytes > maxBytes {
		s.remove(s.lru.Back())
	}
}

func (s *store) drop(k key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(s.entries[k])
}

// remove deletes an element, which may be nil. The caller holds s.mu.
func (s *store) remove(el *list.Element) {
	if el == nil {
		return
	}
	e := s.lru.Remove(el).(*entry)
	delete(s.entries, e.key)
	s.bytes -= e.size()
}
