package readcache

import (
	"container/list"
	"context"
	"crypto/sha256"
	"sync"
	"time"
)

const (
	// entryOverhead estimates the memory that an entry takes beside its reply.
	entryOverhead = 800
	// maxShares keeps the entries of many former tokens from shrinking the share of a token in use.
	maxShares = 8
	// maxLag is how much later a reply with a lower index must be confirmed to replace another one. A server that hears from its
	// leader catches up sooner, so such a reply comes from a new or restored cluster.
	maxLag = 10 * time.Second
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
	asked     time.Time // when a server was last asked for the whole reply
	// source and listed are those of the sighting at that time. The server had applied the log up to applied.
	source  source
	listed  uint64
	applied uint64
	version string // rpc.ServicesReply.Version
	// renew repeats the request. It is set only for a prepared query.
	renew func(context.Context)
}

func (e *entry) size() int { return cap(e.reply) + entryOverhead }

// lags reports whether e comes from a server that is behind the one that has sent old.
func (e *entry) lags(old *entry) bool {
	return e.rights == old.rights && e.index < old.index && e.confirmed.Sub(old.confirmed) < maxLag
}

// store keeps the most recently used entries that fit into maxBytes. When it is full, a token with more than an equal share
// displaces only its own entries. It is safe for concurrent use.
type store struct {
	maxBytes int

	mu      sync.Mutex
	entries map[key]stored
	shelf                    // all entries
	owned   map[owner]*shelf // the same entries by token
}

// shelf is a list of entries.
type shelf struct {
	lru   list.List // of *entry, most recently used first
	bytes int
}

// stored is an entry with its places on the shelves.
type stored struct {
	*entry
	inAll, inOwn *list.Element
}

// get returns the entry of k, or nil.
func (s *store) get(k key) *entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.entries[k]
	if ok {
		s.lru.MoveToFront(e.inAll)
		s.owned[e.owner].lru.MoveToFront(e.inOwn)
	}
	return e.entry
}

func (s *store) put(e *entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, ok := s.entries[e.key]; ok && e.lags(old.entry) {
		return
	}
	s.remove(e.key)
	if e.size() > s.maxBytes {
		return // it would displace the others, and then itself
	}
	own := s.owned[e.owner]
	if own == nil {
		own = new(shelf)
		s.owned[e.owner] = own
	}
	s.entries[e.key] = stored{e, s.lru.PushFront(e), own.lru.PushFront(e)}
	s.bytes, own.bytes = s.bytes+e.size(), own.bytes+e.size()
	for s.bytes > s.maxBytes {
		from := &s.shelf
		if own.bytes > s.maxBytes/min(len(s.owned), maxShares) {
			from = own
		}
		s.remove(from.lru.Back().Value.(*entry).key)
	}
}

// replace puts an entry with the same reply in the place of old, if the store still has that.
func (s *store) replace(old, now *entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[old.key]; e.entry == old {
		e.entry, e.inAll.Value, e.inOwn.Value = now, now, now
		s.entries[old.key] = e
	}
}

// renewable returns the entries that have renew. Unlike get, it does not count as a use.
func (s *store) renewable() (all []*entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.entries {
		if e.renew != nil {
			all = append(all, e.entry)
		}
	}
	return all
}

func (s *store) drop(k key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(k)
}

// dropOwned removes those entries of a token for which match is true.
func (s *store) dropOwned(o owner, match func(*entry) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owned[o] == nil {
		return
	}
	for el := s.owned[o].lru.Front(); el != nil; {
		e := el.Value.(*entry)
		if el = el.Next(); match(e) {
			s.remove(e.key)
		}
	}
}

// remove deletes the entry of k, if there is one. The caller holds s.mu.
func (s *store) remove(k key) {
	e, ok := s.entries[k]
	if !ok {
		return
	}
	own := s.owned[e.owner]
	delete(s.entries, k)
	s.lru.Remove(e.inAll)
	own.lru.Remove(e.inOwn)
	s.bytes, own.bytes = s.bytes-e.size(), own.bytes-e.size()
	if own.lru.Len() == 0 {
		delete(s.owned, e.owner)
	}
}
