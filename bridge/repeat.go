package bridge

import (
	"context"
	"time"

	"consul.internal/internal/sleep"
)

// signal wakes one goroutine. Signals that it has not taken yet count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// repeat calls pass until ctx ends: after each signal, and after the time that pass returns. A
// pass reads a whole catalog, so the pause after it grows with its duration.
func repeat(ctx context.Context, due signal, pass func(context.Context) time.Duration) {
	const maxPause = 500 * time.Millisecond
	for ctx.Err() == nil {
		began := time.Now()
		again := time.NewTimer(pass(ctx))
		sleep.For(ctx, min(max(minPause, 3*time.Since(began)), maxPause))
		select {
		case <-due:
		case <-again.C:
		case <-ctx.Done():
		}
		again.Stop()
	}
}
