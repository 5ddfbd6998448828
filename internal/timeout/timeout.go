// Package timeout provides a cheap timeout context for calls that rarely block.
package timeout

import (
	"context"
	"sync"
	"time"
)

// Context is like the result of context.WithTimeout, but starts its timer only when Done is called. Most DNS queries are answered
// from memory, where a timer would cost more than the lookup.
type Context struct {
	parent   context.Context
	deadline time.Time

	mu       sync.Mutex
	canceled bool
	timed    context.Context // the context with the timer; created on first use
	cancel   context.CancelFunc
}

// After returns a context that ends after d, or with its parent. The caller must call Cancel.
func After(parent context.Context, d time.Duration) *Context {
	return &Context{parent: parent, deadline: time.Now().Add(d)}
}

// Cancel ends the context and releases its timer.
func (c *Context) Cancel() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.canceled = true
	if c.cancel != nil {
		c.cancel()
	}
}

// current returns the context that c delegates to. This is the parent until a caller waits on c, c is canceled, or the deadline
// passes. From then on it is c.timed.
func (c *Context) current(waits bool) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timed != nil {
		return c.timed
	}
	if !waits && !c.canceled && time.Until(c.deadline) > 0 {
		return c.parent
	}
	c.timed, c.cancel = context.WithDeadline(c.parent, c.deadline)
	if c.canceled {
		c.cancel()
	}
	return c.timed
}

func (c *Context) Deadline() (time.Time, bool) {
	if end, ok := c.parent.Deadline(); ok && end.Before(c.deadline) {
		return end, true
	}
	return c.deadline, true
}

func (c *Context) Done() <-chan struct{} { return c.current(true).Done() }

func (c *Context) Err() error { return c.current(false).Err() }

func (c *Context) Value(key any) any { return c.current(false).Value(key) }
