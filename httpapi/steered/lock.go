package steered

import "context"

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
