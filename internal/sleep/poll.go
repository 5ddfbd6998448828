package sleep

import (
	"context"
	"time"
)

// Poll calls done until it returns true, and reports false if ctx is done first. The pauses begin at a millisecond and grow.
func Poll(ctx context.Context, done func() bool) bool {
	const longest = 100 * time.Millisecond
	for pause := time.Millisecond; !done(); pause = min(2*pause, longest) {
		if !For(ctx, pause) {
			return false
		}
	}
	return true
}
