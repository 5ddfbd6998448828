package limit

import (
	"slices"
	"sync"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/notify"
)

// holdTime is how long a query may hold a CPU slot before it is presumed blocked and loses the slot. An in-memory answer takes a
// fraction of this time. Even if every query blocks on a server or a remote datacenter, each slot admits 5,000 queries per second.
const holdTime = 200 * time.Microsecond

// semaphore hands out CPU slots, which expire after holdTime. An expiry timer runs only while a goroutine is waiting for a slot,
// because every such short timer wakes an OS thread.
type semaphore struct {
	slots    int
	nextLock chan struct{} // held by the goroutine that gets the next slot
	released chan struct{} // wakes the holder of nextLock

	mu   sync.Mutex
	held []hold // slots in use, oldest first
	last uint64 // ID of the most recently acquired slot
}

type hold struct {
	id  uint64
	end time.Time
}

// newSemaphore returns a semaphore that leaves one CPU free for reading sockets. The scheduler
// polls the network only when a CPU is idle or every ten milliseconds, which is long enough
// for the receive buffer to overflow.
func newSemaphore() *semaphore {
	return &semaphore{slots: max(1, cpu.Cores()-1), nextLock: make(chan struct{}, 1), released: make(chan struct{}, 1)}
}

// acquire waits for a slot and returns the function that releases it. The function may be
// called more than once, by any goroutine.
func (s *semaphore) acquire() (release func()) {
	s.nextLock <- struct{}{}
	defer func() { <-s.nextLock }()
	for {
		id, wait := s.take()
		if wait == 0 {
			return func() { s.release(id) }
		}
		timer := time.NewTimer(wait)
		select {
		case <-s.released:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// take acquires a slot that is free or has been held for holdTime. If there is no such slot, take returns the time until the oldest
// slot expires.
func (s *semaphore) take() (id uint64, wait time.Duration) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.held) == s.slots {
		if wait = s.held[0].end.Sub(now); wait > 0 {
			select {
			case <-s.released: // discard a stale wake-up; the released slot is in use again
			default:
			}
			return 0, wait
		}
		s.held = slices.Delete(s.held, 0, 1)
	}
	s.last++
	s.held = append(s.held, hold{s.last, now.Add(holdTime)})
	return s.last, 0
}

func (s *semaphore) release(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.held, func(h hold) bool { return h.id == id }); i >= 0 {
		s.held = slices.Delete(s.held, i, i+1)
		notify.Signal(s.released)
	}
}
