package harness

import (
	"sync/atomic"
	"time"
)

// Suspender simulates suspends of a machine, which no timer notices. The zero value is ready for use.
type Suspender struct{ total atomic.Int64 }

// Suspend lets d pass at once for the users of Clock.
func (s *Suspender) Suspend(d time.Duration) { s.total.Add(int64(d)) }

// Clock is a boottime.Clock.
func (s *Suspender) Clock(time.Time) time.Duration { return time.Duration(s.total.Load()) }
