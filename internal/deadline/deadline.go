// Package deadline has a context whose deadline can move.
//
// A short time limit finds a server that hangs. But it is wrong for a server that is far away or busy, and for a large transfer,
// and only the code at the end of a call's way knows about those. That code therefore moves the limits of all its callers.
package deadline

import (
	"context"
	"sync"
	"time"
)

// Unlimited is the grace that Extend gives.
const Unlimited = 1000 * time.Hour

// Context is a context with a deadline that Prolong and Extend can move, up to a latest time.
//
// Its method Deadline returns the latest time, because package context gives no timer to a child whose limit lies beyond its parent's
// deadline. Of returns the present deadline too.
//
// The timer starts at the first call of Done. Most DNS queries and most calls on a server never block, and a timer would cost more than
// their work.
type Context struct {
	context.Context // the parent
	// OnProlong is called whenever the grace has grown. It is optional, and must be set before the context is used.
	OnProlong func(grace time.Duration)
	at        time.Time // without grace
	latest    time.Time

	mu       sync.Mutex
	grace    time.Duration
	timed    context.Context // nil until start
	timer    *time.Timer     // nil if timed has a timer of its own
	stop     context.CancelFunc
	canceled bool
}

type (
	contextKey  struct{}
	detachedKey struct{}
)

// Detach is like context.WithoutCancel. It also tells Of that the deadlines above it have no effect on the new context.
func Detach(ctx context.Context) context.Context {
	detached := context.WithoutCancel(ctx)
	if c := ctx.Value(contextKey{}); c != nil {
		return context.WithValue(detached, detachedKey{}, c)
	}
	return detached
}

// With is like context.WithDeadline, but the deadline can move as far as latest. The caller must call Cancel.
func With(parent context.Context, at, latest time.Time) *Context {
	if parentLatest, ok := parent.Deadline(); ok {
		latest = earlier(latest, parentLatest)
	}
	return &Context{Context: parent, at: at, latest: latest}
}

// After is like context.WithTimeout, for work that rarely blocks. The caller must call Cancel.
func After(parent context.Context, timeout time.Duration) *Context {
	at := time.Now().Add(timeout)
	return With(parent, at, at)
}

// WithTimeout is like context.WithTimeout, but the deadline can move by up to room.
func WithTimeout(parent context.Context, timeout, room time.Duration) (context.Context, context.CancelFunc) {
	at := time.Now().Add(timeout)
	c := With(parent, at, at.Add(room))
	return c, c.Cancel
}

// WithShare returns a context that has a share of the time that ctx has left. It has no deadline if ctx has none.
func WithShare(ctx context.Context, share float64) (context.Context, context.CancelFunc) {
	at, latest, ok := Of(ctx)
	if !ok {
		return ctx, func() {}
	}
	now := time.Now()
	part := func(end time.Time) time.Time { return now.Add(time.Duration(float64(end.Sub(now)) * share)) }
	c := With(ctx, part(at), part(latest))
	return c, c.Cancel
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// Of returns the present deadline of ctx, and the time to which Extend would move it. ok is false if ctx has no deadline.
func Of(ctx context.Context) (at, latest time.Time, ok bool) {
	latest, ok = ctx.Deadline()
	c, found := ctx.Value(contextKey{}).(*Context)
	if !ok || !found || ctx.Value(detachedKey{}) == c || latest.After(c.latest) {
		return latest, latest, ok
	}
	c.mu.Lock()
	at = earlier(c.end(), latest)
	c.mu.Unlock()
	if parent, _, ok := Of(c.Context); ok {
		at = earlier(at, parent)
	}
	return at, latest, true
}

// Prolong gives each Context of ctx some grace beyond its original deadline. Graces do not add up; the greatest one counts.
func Prolong(ctx context.Context, grace time.Duration) {
	if grace <= 0 {
		return
	}
	c, ok := ctx.Value(contextKey{}).(*Context)
	if !ok {
		return
	}
	grace = min(grace, Unlimited)
	Prolong(c.Context, grace)
	if c.prolong(grace) && c.OnProlong != nil {
		c.OnProlong(grace)
	}
}

// Extend moves each Context of ctx to its latest time.
func Extend(ctx context.Context) { Prolong(ctx, Unlimited) }

// prolong reports whether it has moved the deadline.
func (c *Context) prolong(grace time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if grace <= c.grace || !c.end().Before(c.latest) || (c.timer != nil && !c.timer.Stop()) {
		return false
	}
	c.grace = grace
	if c.timer != nil {
		c.timer.Reset(time.Until(c.end()))
	}
	return true
}

// end returns the present deadline, without regard to the parent's. The caller holds c.mu.
func (c *Context) end() time.Time { return earlier(c.at.Add(c.grace), c.latest) }

// Grace returns the greatest grace that has moved the deadline.
func (c *Context) Grace() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.grace
}

// Extended reports whether Extend has moved the deadline.
func (c *Context) Extended() bool { return c.Grace() == Unlimited }

// current returns the context that decides whether c has ended. That is the parent until somebody waits, or c may have ended.
func (c *Context) current(waits bool) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.timed != nil:
		return c.timed
	case !waits && !c.canceled && time.Until(c.end()) > 0:
		return c.Context
	case c.at.Before(c.latest):
		c.timed, c.timer, c.stop = withExpiry(c.Context, time.Until(c.end()))
	case c.endsWithParent():
		c.timed, c.stop = context.WithCancel(c.Context) // a timer of its own could hide the parent's cause
	default:
		c.timed, c.stop = context.WithDeadline(c.Context, c.latest)
	}
	if c.canceled {
		c.stop()
	}
	return c.timed
}

func (c *Context) endsWithParent() bool {
	parent, ok := c.Context.Deadline()
	return ok && !parent.After(c.latest)
}

// Cancel ends the context, and releases its timer.
func (c *Context) Cancel() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.canceled = true
	if c.stop != nil {
		c.stop()
	}
}

func (c *Context) Deadline() (time.Time, bool) { return c.latest, true }

func (c *Context) Done() <-chan struct{} { return c.current(true).Done() }

func (c *Context) Err() error {
	current := c.current(false)
	if current.Err() == nil && c.Context.Err() != nil {
		<-current.Done() // the end of the parent is on its way
	}
	return current.Err()
}

// Value delegates to c.timed once it exists. The context package uses Value internally to find the cancellation cause and to attach
// child contexts.
func (c *Context) Value(key any) any {
	if key == (contextKey{}) {
		return c
	}
	c.mu.Lock()
	timed := c.timed
	c.mu.Unlock()
	if timed == nil {
		return c.Context.Value(key)
	}
	return timed.Value(key)
}
