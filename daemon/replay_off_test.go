//go:build !replay

package daemon_test

import "testing"

func seedRuntime(t *testing.T, schedule uint64) {
	t.Fatalf("schedule %d needs a build with the overlay of test/replay", schedule)
}
