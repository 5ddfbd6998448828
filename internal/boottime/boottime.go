// Package boottime measures ages across a suspend.
//
// Go's monotonic clock stands still while the machine is suspended, and the wall clock can be stepped. Neither tells how old data is.
package boottime

import (
	"sync/atomic"
	"time"
)

// UnknownAge is the age of data of which nobody knows when it was current. It is below the ten years that
// dns_config.max_stale allows by default.
const UnknownAge = 365 * 24 * time.Hour

// Clock returns how long the machine has been suspended in all, given the result of time.Now. A nil Clock knows no suspend.
//
// The times of a Clock are comparable only with each other. Wall and FromWall convert them for files.
type Clock func(now time.Time) time.Duration

// At returns the Clock's time, given the result of time.Now.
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

// Wall converts the Clock's time t to that of the wall clock. The zero time stays zero.
func (c Clock) Wall(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	now := time.Now()
	return now.Round(0).Add(t.Sub(c.At(now)))
}

// FromWall is the reverse of Wall. A time in the future shows that the wall clock was or is wrong, so it gets UnknownAge.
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

// System returns the Clock of this machine, which counts from this call. Outside Linux it knows no suspend.
func System() Clock {
	k := &kernel{read: suspendCounter()}
	start := time.Now()
	return func(now time.Time) time.Duration {
		return k.suspended(now.Sub(start), time.Duration(now.UnixNano()))
	}
}

const (
	// maxDrift is how far the wall clock may move against the monotonic clock before the kernel is asked.
	maxDrift = 10 * time.Millisecond
	// maxUse is how long a reading lasts. It limits the error if a step of the wall clock hides a suspend of the same length.
	maxUse = 100 * time.Millisecond
)

// kernel caches the kernel's count of suspended time, which costs two system calls. A suspend advances the wall clock and
// not the monotonic one, so their difference tells when to ask again. The wall clock never changes the result.
type kernel struct {
	read func() time.Duration // never too high
	last atomic.Pointer[reading]
}

type reading struct{ monotonic, offset, suspended time.Duration }

func (k *kernel) suspended(monotonic, wall time.Duration) time.Duration {
	for offset := wall - monotonic; ; {
		last := k.last.Load()
		if last != nil && monotonic-last.monotonic < maxUse && (offset-last.offset).Abs() < maxDrift {
			return last.suspended
		}
		next := &reading{monotonic, offset, max(k.read(), 0)}
		if last != nil {
			next.suspended = max(next.suspended, last.suspended)
		}
		if k.last.CompareAndSwap(last, next) {
			return next.suspended
		}
	}
}
