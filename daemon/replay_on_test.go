//go:build replay

package daemon_test

import (
	"runtime"
	"testing"
	"testing/cryptotest"
)

// seedRuntime makes all chance in the process a function of schedule. It needs the overlay of test/replay.
func seedRuntime(t *testing.T, schedule uint64) {
	cryptotest.SetGlobalRandom(t, schedule)
	runtime.Replay(schedule)
}
