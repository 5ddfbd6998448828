package harness

import (
	"context"
	"errors"
	"testing"
	"time"
)

const (
	// patience bounds every wait. It is generous, because only a failing test waits that
	// long, and a passing one may share the machine with other work.
	patience     = 2 * time.Minute
	pollInterval = 20 * time.Millisecond
)

// Eventually repeats try until it returns nil. If that does not happen within two
// minutes, it fails the test with the last error. The context ends with that limit.
func Eventually(t testing.TB, what string, try func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for err := try(ctx); err != nil; err = try(ctx) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("waited %v in vain for %s: %v", patience, what, err)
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
