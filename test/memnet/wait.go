package memnet

import (
	"sync"
	"time"
)

// signal is a broadcast condition variable that can be used in a select.
type signal struct{ ch chan struct{} }

// wake unblocks all waiters. The caller holds Net.mu.
func (s *signal) wake() {
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// await unlocks mu, blocks until s is woken, stop is closed or the earliest non-zero deadline
// passes, and then relocks mu. Callers must recheck their condition.
func await(mu *sync.Mutex, s *signal, stop <-chan struct{}, until ...time.Time) {
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	ch := s.ch
	mu.Unlock()
	defer mu.Lock()
	var first time.Time
	for _, t := range until {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	var fire <-chan time.Time
	if !first.IsZero() {
		timer := time.NewTimer(time.Until(first))
		defer timer.Stop()
		fire = timer.C
	}
	select {
	case <-ch:
	case <-stop:
	case <-fire:
	}
}

// passed reports whether deadline is set and has been reached.
func passed(deadline, now time.Time) bool { return !deadline.IsZero() && !deadline.After(now) }

// arrived reports whether an arrival time has been reached. The zero time means stalled.
func arrived(at, now time.Time) bool { return !at.IsZero() && !at.After(now) }
