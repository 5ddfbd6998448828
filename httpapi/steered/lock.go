package steered

import (
	"context"
	"time"

	"consul.internal/internal/sleep"
)

// lock is a mutex whose wait ends with the request. Its capacity is 1.
type lock chan struct{}

// take waits for the lock. It reports false if ctx ends first.
func (l lock) take(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}
	select {
	case l <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (l lock) release() { <-l }

// burst is the work that a pacedLock allows without a rest.
const burst = 10 * time.Millisecond

// pacedLock is a lock that is held for at most half of the time.
type pacedLock struct {
	lock lock // guards the rest

	since time.Time     // when the lock was last taken or released
	owed  time.Duration // the work that no rest has made up for yet
}

// take is like lock.take, but first rests if the lock has been busy.
func (p *pacedLock) take(ctx context.Context) bool {
	if !p.lock.take(ctx) {
		return false
	}
	if p.owed = max(0, p.owed-time.Since(p.since)); p.owed >= burst {
		sleep.For(ctx, min(p.owed, 10*burst)) // after a freeze of the agent, most of that time was no work
		p.owed = 0
	}
	p.since = time.Now()
	return true
}

func (p *pacedLock) release() {
	p.owed, p.since = p.owed+time.Since(p.since), time.Now()
	p.lock.release()
}
