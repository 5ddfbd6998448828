package deadline

import (
	"context"
	"sync"
	"time"
)

// expiry is a context that ends with its parent, or when expire is called. It has exactly one child, made by context.WithCancel.
//
// A cancel function can end a standard context only with context.Canceled, which all its children then report. A standard child of an
// expiry takes over context.DeadlineExceeded instead, and passes that on.
type expiry struct {
	context.Context
	done chan struct{}

	mu       sync.Mutex
	err      error
	endChild func()
}

// withExpiry returns a context that ends like the result of context.WithTimeout, and its timer, which may be reset.
func withExpiry(parent context.Context, timeout time.Duration) (context.Context, *time.Timer, context.CancelFunc) {
	e := &expiry{Context: parent, done: make(chan struct{})}
	child, cancel := context.WithCancel(e)
	detach := context.AfterFunc(parent, func() { e.expire(parent.Err()) })
	timer := time.AfterFunc(timeout, func() { e.expire(context.DeadlineExceeded) })
	if err := parent.Err(); err != nil {
		e.expire(err)
	} else if timeout <= 0 {
		e.expire(context.DeadlineExceeded)
	}
	return child, timer, func() {
		timer.Stop()
		detach()
		cancel()
	}
}

func (e *expiry) expire(err error) {
	e.mu.Lock()
	if e.err == nil {
		e.err = err
		close(e.done)
	}
	endChild := e.endChild
	e.mu.Unlock()
	endChild() // a second call returns only when the child has ended, too
}

func (e *expiry) Done() <-chan struct{} { return e.done }

func (e *expiry) Err() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.err
}

// AfterFunc is how package context attaches the child. The child ignores a call after its own end, so stop has nothing to do.
func (e *expiry) AfterFunc(endChild func()) (stop func() bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.endChild = endChild
	return func() bool { return false }
}
