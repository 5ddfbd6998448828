package authority

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"consul.internal/internal/connlimit"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/ca"
)

// limitWait is how long a signing request may wait for the rate limit or the concurrency limit before it is refused.
const limitWait = 500 * time.Millisecond

// limiter enforces CSRMaxPerSecond and CSRMaxConcurrent.
type limiter struct {
	mu    sync.Mutex
	rate  *rate.Limiter
	slots chan struct{}
}

// enter blocks until a signing request may proceed. The caller must call done after signing.
func (l *limiter) enter(ctx context.Context, s ca.Settings) (done func(), err error) {
	wait, slots := l.reserve(s)
	if wait > limitWait || (wait > 0 && !sleep.For(ctx, wait)) {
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
	if limit := rate.Limit(s.CSRMaxPerSecond); l.rate == nil || l.rate.Limit() != limit {
		l.rate = rate.NewLimiter(limit, connlimit.SecondsWorth(s.CSRMaxPerSecond))
	}
	if s.CSRMaxPerSecond == 0 {
		return 0, l.slots
	}
	reservation := l.rate.Reserve()
	wait := reservation.Delay()
	if wait > limitWait {
		reservation.Cancel()
	}
	return wait, l.slots
}
