package logx

import (
	"maps"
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

// MaxThrottled is the maximum number of keys that a Throttles value tracks. Log lines for further keys are suppressed.
const MaxThrottled = 100

// Throttles rate-limits a log line per key, such as a zone or a client. The zero value is ready for concurrent use.
type Throttles[K comparable] struct {
	mu    sync.Mutex
	last  map[K]time.Time
	swept time.Time
}

// Allow reports whether a line about object may be logged now, which is at most once per interval.
func (t *Throttles[K]) Allow(object K, interval time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if now.Sub(t.swept) >= time.Second {
		t.swept = now
		maps.DeleteFunc(t.last, func(_ K, at time.Time) bool { return now.Sub(at) >= interval })
	}
	if _, recent := t.last[object]; recent || len(t.last) >= MaxThrottled {
		return false
	}
	if t.last == nil {
		t.last = map[K]time.Time{}
	}
	t.last[object] = now
	return true
}
