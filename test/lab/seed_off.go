//go:build !replay

package lab

import "testing"

// Seed fails the test, because this build lacks the overlay of test/replay.
func Seed(t *testing.T, schedule uint64) (dir string) {
	t.Fatalf("schedule %d needs a build with the overlay of test/replay; use make stress or make simulate", schedule)
	return ""
}

// Collect does nothing, because this build collects garbage by itself.
func Collect() {}
