// Package roundtrip estimates the round trip to a peer, and derives time limits from it (G18).
//
// The fixed time limits between servers suit a round trip of up to Near. Each of them grows by the peer's Slack, so a near peer that
// fails is noticed as early as a local one. Gossip's coordinates do not serve here, because they need many probes after each start.
package roundtrip

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// Near is the round trip that the fixed limits allow for.
	Near = 100 * time.Millisecond
	// Max bounds the estimate.
	Max = 1500 * time.Millisecond
	// trips is the number of round trips in the slack. TCP, TLS and a greeting take three, and a lost packet can cost as many.
	trips = 6
	// MaxSlack is the slack of the farthest peer.
	MaxSlack = trips * (Max - Near)

	// kept is the number of samples, of which the least is the estimate. One slow reply thus changes nothing, and the first quick
	// reply after congestion counts at once.
	kept = 4
	// renewal is how often a far peer is measured. That also keeps the connection to it open.
	renewal = 15 * time.Second
	// outdated is the age at which the samples give way to a guess.
	outdated = time.Minute
)

// Estimate is the round trip to one peer. The zero value and nil describe a near peer. It is safe for concurrent use.
type Estimate struct {
	mu       sync.Mutex
	samples  []time.Duration // the newest is last
	measured time.Time       // when the newest sample was taken; zero if it is a guess
}

// Observe records how long the peer took to answer a ping.
func (e *Estimate) Observe(took time.Duration) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.measured.IsZero() {
		e.samples = nil
	}
	e.samples, e.measured = append(e.samples[max(0, len(e.samples)+1-kept):], min(took, Max)), time.Now()
}

// Excess returns by how much the round trip exceeds Near.
func (e *Estimate) Excess() time.Duration {
	if e == nil {
		return 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.samples) == 0 {
		return 0
	}
	return max(0, slices.Min(e.samples)-Near)
}

// Slack returns what is added to a time limit for the peer.
func (e *Estimate) Slack() time.Duration { return trips * e.Excess() }

// Due reports whether the peer should be pinged. A near peer never is, unless its last sample was slow.
func (e *Estimate) Due() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := len(e.samples)
	if n == 0 || e.samples[n-1] <= Near {
		return false
	}
	settled := n > 1 && e.samples[n-1] <= 2*slices.Min(e.samples) && slices.Min(e.samples) > Near
	return !settled || time.Since(e.measured) >= renewal
}

// AfterFunc is like time.AfterFunc, but adds the slack. The slack may grow until the time is up, so that the first connection to a far
// peer already profits from its own handshake. stop reports whether it has prevented the call of f.
func (e *Estimate) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	var mu sync.Mutex
	var timer *time.Timer
	end, pending := time.Now().Add(d), true
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(d, func() {
		mu.Lock()
		left := time.Until(end.Add(e.Slack()))
		due := pending && left <= 0
		if pending = pending && !due; pending {
			timer.Reset(min(left, d))
		}
		mu.Unlock()
		if due {
			f()
		}
	})
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		was := pending
		pending = false
		return was
	}
}

type contextKey struct{}

// Dialing returns a context for dialing the peer, which carries e to the code that opens the connection.
func (e *Estimate) Dialing(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, e)
}

// Of returns the Estimate that Dialing has put into ctx, or nil.
func Of(ctx context.Context) *Estimate {
	e, _ := ctx.Value(contextKey{}).(*Estimate)
	return e
}

type connectKey struct{}

// OnConnect returns a context in which Connected also calls f.
func OnConnect(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, connectKey{}, f)
}

// Connected reports that the dial of ctx has reached its peer, before any handshake, and passes the time to Guess.
func Connected(ctx context.Context, took time.Duration) {
	Of(ctx).Guess(took)
	if f, ok := ctx.Value(connectKey{}).(func()); ok {
		f()
	}
}

// Guess records how long it took to open a connection. A time below the recent samples is ignored, because a proxy may have answered
// in the peer's place. A much longer one counts at once, because the path may have changed; the next ping corrects it.
func (e *Estimate) Guess(took time.Duration) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.measured.IsZero() || time.Since(e.measured) >= outdated || took > Near+2*slices.Min(e.samples) {
		e.samples, e.measured = []time.Duration{min(took, Max)}, time.Time{}
	}
}
