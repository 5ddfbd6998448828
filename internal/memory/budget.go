package memory

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// stages is the number of stages of a budget. A higher stage counts as the last one.
	stages = 5
	// Stall is how long the holder of a share may make no progress while others wait.
	Stall = 10 * time.Second
	// Brief is the encoded length up to which a large reply does not queue behind longer ones. It covers the largest key.
	Brief = 1 << 20
	// UnknownLength is for a reply that may have any length.
	UnknownLength = math.MaxInt
	// briefShare is the most that a share takes beyond the budget as a brief one.
	briefShare = 8 * Brief
)

// budget hands out shares of some memory. It refuses nothing: a request for which there is no room waits, in the order of arrival.
//
// A forwarded call holds a share at each agent on its way, so two servers that forward to each other could each fill their budget
// with calls that wait for the other one. Each share therefore has a stage, which is the number of servers that its call has visited,
// and a request never waits while its stage has no holder. A holder depends only on higher stages and on its reader, so some call
// can always go on. The budget is thus exceeded by at most one share for each stage.
//
// Slow readers of long lists can fill a budget for minutes. Brief replies therefore count as holders of a second set of stages, so
// that they can always go on one at a time.
type budget struct {
	size    int
	largest int // the most that one share may take

	mu      sync.Mutex
	used    int
	holders [2 * stages]int // by Share.place
	waiting []*waiter
}

type waiter struct {
	share   *Share
	bytes   int
	granted chan struct{} // closed when share has the bytes
}

// Share is the part of a budget that one reply takes. It is empty at first, and must be released.
type Share struct {
	budget *budget
	stage  int
	bytes  int  // guarded by budget.mu
	brief  bool // likewise; set from a Wait until the share is empty again
}

// place returns the index of the share's holders. The caller holds budget.mu.
func (s *Share) place() int {
	if s.brief {
		return stages + s.stage
	}
	return s.stage
}

// Largest returns the most bytes that the share may take.
func (s *Share) Largest() int { return s.budget.largest }

// Bytes returns the present size of the share.
func (s *Share) Bytes() int {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	return s.bytes
}

// Spare returns the size up to which Try would succeed.
func (s *Share) Spare() int {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	return s.within(s.budget.size / 2)
}

// within returns the size that s can reach if the budget ends at limit. The caller holds budget.mu.
func (s *Share) within(limit int) int {
	b := s.budget
	if len(b.waiting) > 0 {
		return s.bytes
	}
	return s.bytes + max(limit-b.used, 0)
}

// Try grows the share to at least bytes if the budget is then at most half full. It is for work that has a slower way with less
// memory. The other half stays free for the requests that take that way.
func (s *Share) Try(bytes int) bool {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	return s.growUpTo(bytes, s.within(s.budget.size/2))
}

// Grow grows the share to at least bytes if that needs no waiting.
func (s *Share) Grow(bytes int) bool {
	b := s.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if others := b.holders[s.place()] - min(s.bytes, 1); others == 0 && (!s.brief || bytes <= briefShare) {
		return s.growUpTo(bytes, bytes)
	}
	return s.growUpTo(bytes, s.within(b.size))
}

func (s *Share) growUpTo(bytes, limit int) bool {
	if bytes <= limit {
		s.resize(max(bytes, s.bytes))
	}
	return bytes <= limit
}

// Set gives the share its true size, even if that exceeds the budget. It is for memory that is in use already.
func (s *Share) Set(bytes int) {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	s.resize(bytes)
	s.budget.admit()
}

// Release empties the share.
func (s *Share) Release() { s.Set(0) }

// Wait empties the share, and waits until it can have bytes for a reply of about length encoded bytes. It returns the cause of ctx if
// that ends first.
func (s *Share) Wait(ctx context.Context, bytes, length int) error {
	b, w := s.budget, &waiter{share: s, bytes: bytes, granted: make(chan struct{})}
	b.mu.Lock()
	s.resize(0)
	s.brief = length <= Brief && bytes <= briefShare
	b.waiting = append(b.waiting, w)
	b.admit()
	b.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	at := slices.Index(b.waiting, w)
	if at < 0 {
		return nil // granted meanwhile
	}
	b.waiting = slices.Delete(b.waiting, at, at+1)
	b.admit()
	return context.Cause(ctx)
}

// resize changes the size of s. The caller holds budget.mu.
func (s *Share) resize(bytes int) {
	b := s.budget
	b.used += bytes - s.bytes
	b.holders[s.place()] += min(bytes, 1) - min(s.bytes, 1)
	s.bytes, s.brief = bytes, s.brief && bytes > 0
}

// admit grants what it can. The caller holds b.mu.
func (b *budget) admit() {
	inOrder := true
	b.waiting = slices.DeleteFunc(b.waiting, func(w *waiter) bool {
		inOrder = inOrder && b.used+w.bytes <= b.size
		if !inOrder && b.holders[w.share.place()] > 0 {
			return false
		}
		w.share.resize(w.bytes)
		close(w.granted)
		return true
	})
}

// Watch calls evict if stop has not been called after Stall, as soon as other requests wait for the budget. A holder calls Watch
// before a step that depends on its reader. evict must not block, and does not run once stop has returned.
func (s *Share) Watch(evict func()) (stop func()) {
	var (
		mu    sync.Mutex
		timer *time.Timer
	)
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(Stall, func() {
		mu.Lock()
		defer mu.Unlock()
		switch _, waiting := s.budget.load(); {
		case timer == nil:
		case waiting > 0:
			evict()
		default:
			timer.Reset(Stall / 10)
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		if timer != nil {
			timer.Stop()
			timer = nil
		}
	}
}

// load returns the bytes in use, and the number of requests that wait.
func (b *budget) load() (used, waiting int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used, len(b.waiting)
}
