package logx

import (
	"sync"
	"time"
)

// Throttle keeps a log line from repeating too often. The zero value is ready for concurrent use.
type Throttle struct {
	mu         sync.Mutex
	last       time.Time
	suppressed int
}

// Allow reports whether to log the line: the first time, and then at most once in each interval.
func (t *Throttle) Allow(interval time.Duration) bool {
	_, ok := t.Count(interval)
	return ok
}

// Count is like Allow. If ok is true, it also returns how many lines were suppressed since the last allowed line.
func (t *Throttle) Count(interval time.Duration) (suppressed int, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if !t.last.IsZero() && now.Sub(t.last) < interval {
		t.suppressed++
		return 0, false
	}
	suppressed, t.suppressed, t.last = t.suppressed, 0, now
	return suppressed, true
}
