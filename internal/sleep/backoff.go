package sleep

import (
	"math/rand/v2"
	"time"
)

// Backoff returns the pause after a number of failures in a row. It doubles from first to
// longest, and up to half of it is taken off at random.
func Backoff(failures int, first, longest time.Duration) time.Duration {
	pause := first
	for ; failures > 1 && pause < longest; failures-- {
		pause *= 2
	}
	pause = min(pause, longest)
	return pause - rand.N(pause/2+1)
}
