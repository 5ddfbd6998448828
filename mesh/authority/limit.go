package authority

import (
	"context"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/ca"
)

// limitWait is how long a signing request waits for its turn before it is refused.
const limitWait = 500 * time.Millisecond

// limiter enforces CSRMaxPerSecond and CSRMaxConcurrent.
type limiter struct {
	mu    sync.Mutex
	rate  float64
	due   time.Time // when the backlog of admitted requests drains at the configured rate
	slots chan struct{}
}

// enter blocks until a signing request may proceed. The caller must call done after signing.
func (l *limiter) enter(ctx context.Context, s ca.Settings) (done func(), err error) {
	wait, slots := l.reserve(s)
	if wait > limitWait || wait > 0 && !sleep.For(ctx, wait) {
		return nil, fault.Newf(fault.RateLimited,
			"Rate limit reached, try again later: a server signs %g certificates a second (CSRMaxPerSecond)", s.CSRMaxPerSecond)
	}
	if cap(slots) == 0 {
		return func() {}, nil
	}
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	case <-time.After(limitWait):
		return nil, fault.Newf(fault.RateLimited,
			"Rate limit reached, try again later: a server signs %d certificates at once (CSRMaxConcurrent)", s.CSRMaxConcurrent)
	}
}

// reserve returns how long a request must wait, and the concurrency semaphore. It allows a burst
// of one second's worth of requests.
func (l *limiter) reserve(s ca.Settings) (time.Duration, chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cap(l.slots) != s.CSRMaxConcurrent {
		l.slots = make(chan struct{}, s.CSRMaxConcurrent)
	}
	now := time.Now()
	if l.rate != s.CSRMaxPerSecond || l.due.Before(now) {
		l.rate, l.due = s.CSRMaxPerSecond, now
	}
	if l.rate == 0 {
		return 0, l.slots
	}
	interval := time.Duration(min(float64(time.Second)/l.rate, float64(ca.MaxLeafTTL)))
	wait := l.due.Sub(now) - max(time.Second-interval, 0)
	if wait <= limitWait {
		l.due = l.due.Add(interval)
	}
	return wait, l.slots
}
