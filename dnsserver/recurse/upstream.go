package recurse

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// maxSilent is the number of consecutive timeouts after which an upstream is deprioritized. A
	// single timeout may be specific to the name queried.
	maxSilent = 3
	// silentFor is how long an unresponsive upstream is tried last. It is short so that a recovered
	// upstream is soon back in use.
	silentFor = 5 * time.Second
	// udpFirstFor is how long UDP is tried first after a failed TCP connection.
	udpFirstFor = time.Minute
)

// remote tracks the load and health of one upstream server.
type remote struct {
	addr      netip.AddrPort
	busy      atomic.Int32
	silent    atomic.Int32 // consecutive queries without a reply
	lastUntil atomic.Int64 // try this upstream last until this time, in Unix nanoseconds
	noTCP     atomic.Int64 // try UDP first until this time, in Unix nanoseconds
}

// connected records whether a TCP connection succeeded.
func (u *remote) connected(ok bool, now time.Time) {
	if ok {
		u.noTCP.Store(0)
		return
	}
	u.noTCP.Store(now.Add(udpFirstFor).UnixNano())
}

// lacksTCP reports whether the last TCP connection failed less than udpFirstFor ago.
func (u *remote) lacksTCP(now time.Time) bool { return now.UnixNano() < u.noTCP.Load() }

// acquire reserves a query slot. It reports false if the concurrency limit has been reached.
func (u *remote) acquire(limit int) bool {
	if u.busy.Add(1) > int32(limit) {
		u.busy.Add(-1)
		return false
	}
	return true
}

func (u *remote) release() { u.busy.Add(-1) }

// replied marks the upstream as responsive, undoing the effect of timedOut.
func (u *remote) replied() { u.silent.Store(0); u.lastUntil.Store(0) }

func (u *remote) timedOut(now time.Time) {
	if u.silent.Add(1) >= maxSilent {
		u.lastUntil.Store(now.Add(silentFor).UnixNano())
	}
}

// order returns the upstreams in the order to try them, with unresponsive upstreams last.
func order(all []*remote, random bool, now time.Time) []*remote {
	out := slices.Clone(all)
	if random {
		rand.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	}
	slices.SortStableFunc(out, func(a, b *remote) int {
		return rank(a, now) - rank(b, now)
	})
	return out
}

func rank(u *remote, now time.Time) int {
	if now.UnixNano() < u.lastUntil.Load() {
		return 1
	}
	return 0
}
