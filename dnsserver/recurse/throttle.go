package recurse

import (
	"maps"
	"sync"
	"time"
)

// maxThrottled is how many objects can have a log line of one kind within its interval.
const maxThrottled = 100

// throttles keeps the log lines about each object from repeating too often. The zero value is ready for concurrent use.
type throttles[K comparable] struct {
	mu    sync.Mutex
	last  map[K]time.Time
	swept time.Time
}

// allow reports whether to log the line about an object.
func (t *throttles[K]) allow(object K, interval time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if now.Sub(t.swept) >= time.Second {
		t.swept = now
		maps.DeleteFunc(t.last, func(_ K, at time.Time) bool { return now.Sub(at) >= interval })
	}
	if _, recent := t.last[object]; recent || len(t.last) >= maxThrottled {
		return false
	}
	if t.last == nil {
		t.last = map[K]time.Time{}
	}
	t.last[object] = now
	return true
}
