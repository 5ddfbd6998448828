package steered

import "context"

// slots is a semaphore whose wait ends with the request.
type slots chan struct{}

// take waits for a slot. It reports false if ctx ends first.
func (s slots) take(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}
	select {
	case s <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s slots) release() { <-s }
