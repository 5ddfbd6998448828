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
	entryOverhead = 800
)

// key is the hash of an operation and its request, including the token.
type key [sha256.Size]byte

// owner is the hash of a token's secret.
type owner [sha256.Size]byte

func ownerOf(secret string) owner { return sha256.Sum256([]byte(secret)) }

// entry is the last reply to a request. It never changes.
type entry struct {
	key       key
	owner     owner
	target    string // the datacenter that was asked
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
	owned   map[owner]map[key]*list.Element // the same entries by token, so that a refusal costs no scan
	lru     list.List                       // of *entry, most recently used first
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
	if s.owned[e.owner] == nil {
		s.owned[e.owner] = map[key]*list.Element{}
	}
	s.owned[e.owner][e.key] = s.entries[e.key]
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

// dropOwned removes those entries of a token for which match is true.
func (s *store) dropOwned(o owner, match func(*entry) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, el := range s.owned[o] {
		if match(el.Value.(*entry)) {
			s.remove(el)
		}
	}
}

// remove deletes an element, which may be nil. The caller holds s.mu.
func (s *store) remove(el *list.Element) {
	if el == nil {
		return
	}
	e := s.lru.Remove(el).(*entry)
	delete(s.entries, e.key)
	delete(s.owned[e.owner], e.key)
	if len(s.owned[e.owner]) == 0 {
		delete(s.owned, e.owner)
	}
	s.bytes -= e.size()
}
