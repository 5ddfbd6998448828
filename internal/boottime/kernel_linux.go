//go:build !portable

package boottime

import (
	"time"

	"golang.org/x/sys/unix"
)

// suspendCounter returns a function that reports how long the machine has been suspended since this call. CLOCK_BOOTTIME advances
// during a suspend, and CLOCK_MONOTONIC does not. The order of the reads ensures that a delay between them is never mistaken for a
// suspend.
func suspendCounter() func() time.Duration {
	monotonic := read(unix.CLOCK_MONOTONIC)
	before := read(unix.CLOCK_BOOTTIME) - monotonic
	return func() time.Duration {
		boot := read(unix.CLOCK_BOOTTIME)
		return boot - read(unix.CLOCK_MONOTONIC) - before
	}
}

func read(clock int32) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(clock, &t) // every kernel that Go supports has both clocks
	return time.Duration(t.Nano())
}
