package boottime

import (
	"time"

	"golang.org/x/sys/unix"
)

// suspendCounter returns a function that tells for how long the machine has been suspended since this call. Only
// CLOCK_BOOTTIME counts a suspend. The clocks are read in such an order that a delay between two readings never looks like one.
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
