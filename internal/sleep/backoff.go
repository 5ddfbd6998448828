package sleep

import (
	"math/rand/v2"
	"time"
)

// Backoff returns the delay after the given number of consecutive failures: Doubled with Jitter.
func Backoff(failures int, first, longest time.Duration) time.Duration {
	return Jitter(Doubled(failures, first, longest))
}

// Doubled returns an exponential backoff delay without jitter. The delay starts at first (for zero or one failures), doubles with
// each further failure, and is capped at longest.
func Doubled(failures int, first, longest time.Duration) time.Duration {
	pause := first
	for ; failures > 1 && pause < longest; failures-- {
		pause *= 2
	}
	return min(pause, longest)
}

// Jitter returns a random time between d/2 and d, so that agents which fail together do not retry together.
func Jitter(d time.Duration) time.Duration { return d - rand.N(d/2+1) }
