package simrun

import (
	"sync"
	"time"
)

// patience is how often the watchdog must see the same fake time, once a second. A fake second takes some hundredths of a real one.
const patience = 180

// Stuck explains why the watchdog has ended a run.
const Stuck = "fake time stands still, so a goroutine spins or waits for a mutex"

// Watch calls stuck once if progress keeps its value. A slow run goes on for as long as it advances, and the time in which the machine
// sleeps does not count.
func Watch(progress func() int64, stuck func()) (stop func()) {
	done := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for last, same := progress(), 0; same < patience; same++ {
			select {
			case <-done:
				return
			case <-ticker.C:
			}
			if now := progress(); now != last {
				last, same = now, 0
			}
		}
		stuck()
	})
	return func() {
		close(done)
		watching.Wait()
	}
}
