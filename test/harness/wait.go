package harness

import (
	"context"
	"errors"
	"testing"
	"time"
)

const (
	// patience bounds Eventually. It is generous, because only a failing test waits that
	// long, and a passing one may share the machine with other work.
	patience     = 2 * time.Minute
	pollInterval = 20 * time.Millisecond
)

// Eventually repeats try until it returns nil. If that does not happen within two
// minutes, it fails the test with the last error. The context ends with that limit.
func Eventually(t testing.TB, what string, try func(context.Context) error) {
	t.Helper()
	repeat(t.Context(), t, patience, what, try)
}

// Within is Eventually with the caller's limit. It also works during a test's cleanup.
func Within(t testing.TB, limit time.Duration, what string, try func() error) {
	t.Helper()
	repeat(context.Background(), t, limit, what, func(context.Context) error { return try() })
}

func repeat(ctx context.Context, t testing.TB, limit time.Duration, what string, try func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	var last error // an attempt that the limit has cut short says less than the one before
	for err := try(ctx); err != nil; err = try(ctx) {
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("waited %v in vain for %s: %v", limit, what, last)
		}
	}
}

// Await is Eventually for a condition that has no error to report.
func Await(t testing.TB, what string, ok func() bool) {
	t.Helper()
	Eventually(t, what, func(context.Context) error {
		if !ok() {
			return errors.New("the condition is still false")
		}
		return nil
	})
}
