// Package boottime measures elapsed time, including the time during which the machine was suspended.
//
// Go's monotonic clock stops during a suspend, and the wall clock can be stepped. Neither clock reliably tells how old data is.
package boottime

import (
	"sync/atomic"
	"time"
)

// UnknownAge is the age assumed for data whose real age is unknown. It is less than ten years, the default of dns_config.max_stale.
const UnknownAge = 365 * 24 * time.Hour

// Clock returns the total time that the machine has been suspended. The argument is the result of time.Now. A nil Clock ignores
// suspends.
//
// Times from a Clock are comparable only with each other. Use Wall and FromWall to store them in files.
type Clock func(now time.Time) time.Duration

// At converts now, a result of time.Now, to the Clock's time by adding the suspended time.
func (c Clock) At(now time.Time) time.Time {
	if c == nil {
		return now
	}
	if suspended := c(now); suspended != 0 {
		return now.Add(suspended)
	}
	return now
}

// Now returns the Clock's time.
func (c Clock) Now() time.Time { return c.At(time.Now()) }

// Since returns the time that has passed since the Clock's time t.
func (c Clock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

// Wall converts t from the Clock's time to wall-clock time. The zero time stays zero.
func (c Clock) Wall(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	now := time.Now()
	return now.Round(0).Add(t.Sub(c.At(now)))
}

// FromWall is the inverse of Wall. If t is in the future, the wall clock is or was wrong, and FromWall treats t as UnknownAge old.
func (c Clock) FromWall(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	now := time.Now()
	age := now.Sub(t)
	if age < 0 {
		age = UnknownAge
	}
	return c.At(now).Add(-age)
}

// System returns a Clock that counts this machine's suspends from now on. It detects suspends only on Linux.
func System() Clock {
	k := &kernel{read: suspendCounter()}
	start := time.Now()
	return func(now time.Time) time.Duration {
		return k.suspended(now.Sub(start), time.Duration(now.UnixNano()))
	}
}

const (
	// maxDrift is how far the wall clock may drift from the monotonic clock before the suspended time is read from the kernel
	// again.
	maxDrift = 10 * time.Millisecond
	// maxUse is how long a reading from the kernel is cached. It bounds the error if a backward step of the wall clock hides a
	// suspend of the same length.
	maxUse = 100 * time.Millisecond
)

// kernel caches the kernel's total of suspended time, because reading it costs two system calls. A suspend advances the wall clock
// but not the monotonic clock, so a change in their difference triggers a new reading. The wall clock is only a trigger and never
// affects the result.
type kernel struct {
	read func() time.Duration // returns the suspended time; never overestimates
	last atomic.Pointer[sample]
}

type sample struct{ monotonic, offset, suspended time.Duration }

func (k *kernel) suspended(monotonic, wall time.Duration) time.Duration {
	for offset := wall - monotonic; ; {
		last := k.last.Load()
		if last != nil && monotonic-last.monotonic < maxUse && (offset-last.offset).Abs() < maxDrift {
			return last.suspended
		}
		next := &sample{monotonic, offset, max(k.read(), 0)}
		if last != nil {
			next.suspended = max(next.suspended, last.suspended)
		}
		if k.last.CompareAndSwap(last, next) {
			return next.suspended
		}
	}
}
