// Package sleep provides cancelable sleeps and exponential backoff.
package sleep

import (
	"context"
	"time"
)

// For sleeps for d. It returns false if ctx is done first.
func For(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Aligned shortens d so that a wait starting now ends on a 200 ms boundary of the clock. If no boundary falls within d, it returns
// d. Hundreds of aligned timers together wake the process only five times a second. Use Aligned for mostly idle watchdogs that wait
// again if they wake early.
func Aligned(d time.Duration) time.Duration {
	const step = 200 * time.Millisecond
	if early := d - time.Duration(time.Now().Add(d).UnixNano())%step; early > 0 {
		return early
	}
	return d
}
