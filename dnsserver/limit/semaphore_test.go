package limit

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestSemaphore tests that a slot is released after holdTime, and that each slot is
// released only once.
func TestSemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSemaphore()
		var held []func()
		for range s.slots {
			held = append(held, s.acquire())
		}
		began := time.Now()
		held[0]()
		held[0] = s.acquire()
		if waited := time.Since(began); waited != 0 {
			t.Errorf("waited %v for a released slot", waited)
		}
		time.AfterFunc(holdTime/2, held[0])
		held[0] = s.acquire()
		if waited := time.Since(began); waited != holdTime/2 {
			t.Errorf("waited %v for a slot that was released meanwhile", waited)
		}
		for _, release := range held {
			release()
		}
		for i := range held {
			held[i] = s.acquire()
		}
		began = time.Now()
		last := s.acquire()
		if waited := time.Since(began); waited != holdTime {
			t.Errorf("waited %v for a slot that is held too long", waited)
		}
		synctest.Wait()
		for _, release := range held {
			release()
		}
		if len(s.held) != 1 {
			t.Errorf("%d slots are in use, want 1", len(s.held))
		}
		last()
		next := s.acquire()
		last() // must not release the slot of next
		if len(s.held) != 1 {
			t.Errorf("%d slots are in use, want 1", len(s.held))
		}
		next()
		if len(s.held) != 0 {
			t.Errorf("%d slots are in use, want 0", len(s.held))
		}
	})
}
