package sleep

import (
	"math/rand/v2"
	"time"
)

// Backoff returns the delay after the given number of consecutive failures. The delay starts at
// first and doubles with each failure, capped at longest. Random jitter subtracts up to half.
func Backoff(failures int, first, longest time.Duration) time.Duration {
	pause := first
	for ; failures > 1 && pause < longest; failures-- {
		pause *= 2
	}
	pause = min(pause, longest)
	return pause - rand.N(pause/2+1)
}
