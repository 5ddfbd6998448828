package readiness

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var hangs error
		tracker := &Tracker{
			Interval: time.Second, Clock: func(time.Time) time.Duration { return 0 },
			Alive: func(ctx context.Context) error { return errors.Join(hangs, ctx.Err()) },
			Current: func(context.Context) error {
				if time.Since(began) == 15*time.Second {
					return errors.New("no server")
				}
				return nil
			},
		}
		ctx, cancel := context.WithCancel(t.Context())
		go tracker.Run(ctx)
		at := func(second time.Duration, want State) {
			t.Helper()
			time.Sleep(time.Until(began.Add(second * time.Second)))
			if got := tracker.Status(ctx); got.State != want {
				t.Errorf("at %d s: got %v, want %s", second, got, want)
			}
		}
		at(0, Stale)
		at(9, Stale)
		at(10, Ready)
		at(25, Stale) // nobody has asked during the outage
		at(26, Ready)
		cancel()
		at(26, Ready)
		at(40, Stale) // no samples, as in a frozen process
		hangs = errors.New("hangs")
		at(40, Down)
		hangs = nil
		tracker.Stop()
		at(40, Down)
	})
}
