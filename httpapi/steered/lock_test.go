package steered

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPacedLockRestsOnlyWhenBusy(t *testing.T) {
	const work, turns = time.Millisecond, 101
	for idle, want := range map[time.Duration]time.Duration{0: (turns - 1) * work, work: 0} {
		synctest.Test(t, func(t *testing.T) {
			p, began := pacedLock{lock: make(lock, 1)}, time.Now()
			for range turns {
				p.take(t.Context())
				time.Sleep(work)
				p.release()
				time.Sleep(idle)
			}
			if got := time.Since(began) - turns*(work+idle); got != want {
				t.Errorf("with %v between turns, the lock has rested for %v, want %v", idle, got, want)
			}
		})
	}
}
