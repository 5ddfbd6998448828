package federation

import (
	"context"
	"errors"
	"reflect"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
)

// task tracks the state of one call across retries.
type task struct {
	method     string
	in, out    any
	idempotent bool
	read       *rpc.ReadOptions // nil unless the call is a read
	blocking   bool
	hold       time.Duration
	longest    time.Duration // maximum duration of the call
	queued     time.Duration // replaces longest once the call is extended; see deadline.Extend

	until      time.Time     // deadline for finding a leader
	bound      time.Duration // time limit for the next attempt
	slack      time.Duration // the greatest grace that an attempt has got for a far path
	renewed    bool          // until was set anew after an extended attempt
	wait       time.Duration // backoff before the next round
	waitMax    time.Duration
	askAt      time.Time // when other servers may be tried again
	askWait    time.Duration
	began      time.Time
	final      bool
	unknown    error // error from a write attempt whose outcome is unknown
	leaderless bool  // a server replied that it has no leader or is not the leader
	limited    error // latest rate-limit error
	localErr   error // result of the first local attempt, if round has not used it yet
	remote     bool  // the call targets a remote datacenter
}

func newTask(op rpc.Operation, method string, in, out any, hold time.Duration) *task {
	now := time.Now()
	t := &task{
		method: method, in: in, out: out, idempotent: op.Idempotent, read: rpc.ReadOf(in), hold: hold, longest: hold + op.Takes,
		until: now.Add(hold), began: now, bound: firstTry + op.Takes, wait: pauseMin, waitMax: pauseMaxClient, askWait: pauseMin,
	}
	if waits(in) {
		t.blocking = true
		wait := t.read.MaxWait
		if wait <= 0 {
			wait = rpc.MaxWait // the server chooses, up to this limit
		}
		t.longest = wait + wait/16 + hold + blockingSlack
	}
	t.queued = t.longest
	if !t.blocking { // the limit of a blocking query has room for turns and transfers
		t.queued = rpc.MaxWait
	}
	return t
}

// limit sets the maximum duration of a non-blocking call; 0 means no limit.
func (t *task) limit(longest time.Duration) {
	if longest > 0 && !t.blocking {
		t.longest, t.queued = min(t.longest, longest), min(t.queued, longest)
	}
}

// waits reports whether a request is a blocking query.
func waits(in any) bool {
	read := rpc.ReadOf(in)
	return read != nil && read.MinIndex > 0
}

// try makes one attempt. Idempotent calls get a per-attempt timeout, so that a hung server does
// not stall them. Blocking queries instead rely on the connection to detect a dead server.
func (t *task) try(ctx context.Context, c rpc.Caller) error {
	if t.blocking {
		return t.block(ctx, c)
	}
	began, limit := time.Now(), t.longest
	if t.idempotent {
		limit = t.bound
	}
	bounded := deadline.With(ctx, began.Add(limit), t.began.Add(t.queued))
	defer bounded.Cancel()
	err := c.Call(bounded, t.method, t.in, t.out)
	if bounded.Extended() {
		if !t.renewed { // the time in a queue or on the wire was no wait for a leader
			t.until, t.renewed = time.Now().Add(t.hold), true
		}
		return t.note(err)
	}
	t.slack = max(t.slack, bounded.Grace())
	// Detect a timeout. A remote call can time out early, because the forwarding server gives up after relayShare of t.bound.
	if err != nil && (bounded.Err() != nil || (t.remote && time.Since(began) >= time.Duration(float64(t.bound)*relayShare))) {
		t.bound *= 2 // the server may be slow or far away, not frozen
	}
	return t.note(err)
}

// block makes one attempt at a blocking query. If the server fails mid-wait, the retry blocks
// only for the remaining time, and the deadline for finding a leader is reset.
func (t *task) block(ctx context.Context, c rpc.Caller) error {
	start := time.Now()
	in := t.in
	if waited := start.Sub(t.began); waited >= firstTry {
		in = t.remaining(waited)
	}
	err := c.Call(ctx, t.method, in, t.out)
	notSent := remote.Lost(err) && errors.Is(err, fault.Unavailable)
	if t.retryable(err) && !notSent && time.Since(start) >= firstTry {
		t.until = time.Now().Add(t.hold)
		t.wait, t.askWait = pauseMin, pauseMin
	}
	return t.note(err)
}

// remaining returns a copy of the request with the remaining wait time.
func (t *task) remaining(waited time.Duration) any {
	clone := reflect.New(reflect.TypeOf(t.in).Elem())
	clone.Elem().Set(reflect.ValueOf(t.in).Elem())
	opts := rpc.ReadOf(clone.Interface())
	if opts.MaxWait <= 0 {
		opts.MaxWait = rpc.DefaultWait
	}
	opts.MaxWait = max(opts.MaxWait-waited, time.Millisecond)
	return clone.Interface()
}

// note records the aspects of err that determine the call's final error, and returns err.
func (t *task) note(err error) error {
	if errors.Is(err, fault.NoLeader) || errors.Is(err, fault.NotLeader) {
		t.leaderless = true
	}
	if t.read == nil && errors.Is(err, fault.Unknown) {
		t.unknown = err
	}
	return err
}

// stop prevents further retries and returns err.
func (t *task) stop(err error) error {
	t.final = true
	return err
}

// retryable reports whether another attempt is allowed and may succeed.
func (t *task) retryable(err error) bool {
	if err == nil || t.final {
		return false
	}
	switch fault.Of(err) {
	case fault.NotLeader, fault.NoLeader, fault.Unavailable:
		return true // the operation was definitely not executed
	case fault.Unknown:
		return t.idempotent
	case fault.RateLimited:
		return t.read != nil // another server may not have reached its limit
	default:
		return false
	}
}

// noRoute reports whether the call should give up on reaching a remote datacenter.
func (t *task) noRoute(err error) bool {
	return t.remote && !t.leaderless && fault.Of(err) == fault.Unavailable && !t.blocking && time.Since(t.began) >= remoteHold+t.slack
}

// mayAsk reports whether servers other than the local one and the leader may be tried now. The
// first call returns true.
func (t *task) mayAsk() bool {
	now := time.Now()
	if now.Before(t.askAt) {
		return false
	}
	t.askAt = now.Add(around(t.askWait))
	t.askWait = min(t.askWait*2, pauseMaxRelay)
	return true
}

// pause backs off before the next round. It reports false if t.until has passed or ctx is done.
func (t *task) pause(ctx context.Context) bool {
	left := time.Until(t.until) + t.slack
	if left <= 0 {
		return false
	}
	timer := time.NewTimer(min(around(t.wait), left))
	defer timer.Stop()
	t.wait = min(t.wait*3/2, t.waitMax)
	select {
	case <-timer.C:
		return !expired(ctx) // an attempt without time would leave the outcome of a write unknown
	case <-ctx.Done():
		return false
	}
}

// around returns a random time that is d on average.
func around(d time.Duration) time.Duration { return sleep.Jitter(d * 4 / 3) }

// noLeader returns the error for a call that timed out waiting for a leader.
func (t *task) noLeader(dc string) error {
	if t.unknown != nil {
		return fault.Because(fault.UnconfirmedWrite,
			fault.Newf(fault.Unknown, "No cluster leader; the change may or may not have happened: %w", t.unknown))
	}
	if t.remote {
		return fault.Newf(fault.NoLeader, "No cluster leader in datacenter %s", dc)
	}
	return fault.Newf(fault.NoLeader, "No cluster leader")
}

// timedOut returns the error for a call that has reached Config.CallTimeout.
func (t *task) timedOut() error {
	kind := fault.Unavailable
	if t.unknown != nil {
		kind = fault.Unknown
	}
	return fault.Newf(kind, "no server answered within %s (limits.rpc_client_timeout): check the servers with \"consul doctor\"", t.queued)
}

// expired reports whether ctx is done or past its deadline. gRPC fails calls by the clock, which can be ahead of the context's timer.
func expired(ctx context.Context) bool {
	at, _, ok := deadline.Of(ctx)
	return ctx.Err() != nil || (ok && !time.Now().Before(at))
}

// canceled returns the error for a call that was canceled by its caller.
func (t *task) canceled(cause error) error {
	if t.unknown != nil {
		return fault.With(fault.Unknown, cause)
	}
	return fault.With(fault.Unavailable, cause)
}
