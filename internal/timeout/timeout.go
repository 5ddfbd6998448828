// Package timeout limits calls that rarely wait.
package timeout

import (
	"context"
	"sync"
	"time"
)

// Context is like the result of context.WithTimeout, but sets its timer only when somebody waits for it. Most DNS queries are
// answered from memory, and the timers would cost them more than the lookup.
type Context struct {
	parent   context.Context
	deadline time.Time

	mu       sync.Mutex
	canceled bool
	timed    context.Context // made when it is first needed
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

// current returns the context that has the state of c. That is the parent while c has not ended and nobody waits for it.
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

// Deadline implements context.Context.
func (c *Context) Deadline() (time.Time, bool) {
	if end, ok := c.parent.Deadline(); ok && end.Before(c.deadline) {
		return end, true
	}
	return c.deadline, true
}

// Done implements context.Context.
func (c *Context) Done() <-chan struct{} { return c.current(true).Done() }

// Err implements context.Context.
func (c *Context) Err() error { return c.current(false).Err() }

// Value implements context.Context.
func (c *Context) Value(key any) any { return c.current(false).Value(key) }
