package recurse

import (
	"maps"
	"sync"
	"time"
)

// maxThrottled is the maximum number of keys that a throttles value tracks. Log lines for further keys are suppressed.
const maxThrottled = 100

// throttles rate-limits a log line per key, such as a zone or a client. The zero value is ready for concurrent use.
type throttles[K comparable] struct {
	mu    sync.Mutex
	last  map[K]time.Time
	swept time.Time
}

// allow reports whether a line about object may be logged now, which is at most once per interval.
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
