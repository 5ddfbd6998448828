package view

import (
	"context"
	"math"
	"time"

	"consul.internal/internal/fault"
)

// Validity tells a cache which of the answers it got from a view are still valid. An answer is valid while all of these hold:
//   - Stamp returns the same value as before the lookup.
//   - OnChange has reported no change of the answer's Subject.
//   - The duration from Lasts has not passed.
type Validity struct {
	Index uint64 // the view's current index; see State.Index
	// Session identifies the session that keeps the view current. It is 0 while the view is stale or not yet loaded.
	Session uint64
	// Touch is how often a cached answer that is in use must be looked up again, so
	// that the view keeps its subscription; 0 means never.
	Touch    time.Duration
	Stale    bool          // whether the view is stale; see State.Stale
	MaxStale time.Duration // the age at which a stale answer becomes an error; 0 means never

	source     uint64 // like Session, but also set while the view is stale; 0 if there is no session
	names      uint64 // counts the changes of the name index
	lost       bool
	age        time.Duration
	staleAfter time.Duration
	lostAfter  time.Duration
}

// Stamp returns a number that changes when cached answers become invalid: the view changes its session, turns stale or current, or
// its datacenter is lost or recovers.
//
// Set absent for a negative answer. The stamp then also changes when any name is added or removed, because a mirror does not call
// OnChange for nonexistent names.
func (v *Validity) Stamp(absent bool) uint64 {
	stamp := v.source
	if absent {
		stamp += v.names
	}
	stamp <<= 3
	if v.Session != 0 {
		stamp |= 1
	}
	if v.Stale {
		stamp |= 2
	}
	if v.lost {
		stamp |= 4
	}
	return stamp
}

const (
	// Forever is the result of Lasts for an answer that does not expire.
	Forever = time.Duration(math.MaxInt64)
	// recheck is how long an answer may be cached if no session keeps it current. The expiry catches changes that Stamp misses,
	// such as which unreachable datacenter has the most recent data. That ranking cannot change twice within recheck.
	recheck = time.Second
)

// Lasts returns how long the outcome of a lookup may be cached, counted from the start of the lookup. The caller reads v
// after the lookup.
func (v *Validity) Lasts(st State, err error) time.Duration {
	sameSession := st.Session != 0 && st.Session == v.Session
	if err == nil && !st.Stale && sameSession && st.Age <= v.age {
		// The answer is not older than the view, so the stamp changes before the answer is stale.
		if v.Touch > 0 {
			return v.Touch
		}
		return Forever
	}
	lasts := recheck
	for _, limit := range [...]time.Duration{v.staleAfter, v.staleAfter + v.lostAfter, v.MaxStale} {
		if limit > 0 && st.Age <= limit {
			lasts = min(lasts, limit-st.Age)
		}
	}
	return lasts
}

// ErrWouldWait is returned by a lookup that would have to wait, but whose context comes from NoWait.
var ErrWouldWait = fault.Newf(fault.Unavailable, "the name is not in this agent's memory yet")

type noWaitKey struct{}

// NoWait returns a canceled context for lookups whose results are cached. With it, a lookup that would have to wait returns
// ErrWouldWait.
//
// An ordinary canceled context is unsuitable, because the lookup would return a stale answer or fail. The cache would then serve
// that result to clients that could have waited for a current answer.
func NoWait() context.Context {
	ctx, cancel := context.WithCancel(context.WithValue(context.Background(), noWaitKey{}, true))
	cancel()
	return ctx
}

// IsNoWait reports whether ctx is derived from NoWait.
func IsNoWait(ctx context.Context) bool { return ctx.Value(noWaitKey{}) != nil }

type noLockKey struct{}

// NoLock is like NoWait, for a goroutine that other queries wait for. With it, a lookup in the mirror of the local datacenter also
// returns ErrWouldWait if it would have to wait for the mirror's lock, or to subscribe to the name.
func NoLock() context.Context { return context.WithValue(NoWait(), noLockKey{}, true) }

func isNoLock(ctx context.Context) bool { return ctx.Value(noLockKey{}) != nil }
