package bridge

import (
	"context"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
)

// signal wakes one goroutine. Pending signals are coalesced.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) send() {
	notify.Signal(s)
}

// repeat calls pass until ctx is done, each time a signal arrives or the delay returned by pass
// elapses. Each pass reads a whole catalog, so slower passes are followed by longer pauses.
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
