package cpu

import (
	"context"
	"sync/atomic"
)

const (
	// Long is the size in bytes from which work takes a turn. Encoding that much takes about a third of a millisecond.
	Long = 32 << 10
	// huge is the size from which work may outlast the first deadline of a call even if it does not wait.
	huge = 16 << 20
	// Record is the size that one row of a table counts as, for work that goes through rows.
	Record = 256
	// Decoding is the size that one byte counts as, for work that decodes it.
	Decoding = 4
)

// request is the context of a request under a Limiter.
type request struct {
	context.Context
	limiter *Limiter // nil after Exempt
	class   atomic.Uint32
	place   atomic.Int64 // in the queue of its class; 0 before its first turn
	due     atomic.Int64 // the place of all further turns; 0 before Expect
	begun   atomic.Bool  // one of these turns has been asked for
}

type requestKey struct{}

func (r *request) Value(key any) any {
	if key == (requestKey{}) {
		return r
	}
	return r.Context.Value(key)
}

// requestOf returns the request of ctx, or nil if ctx is under no Limiter.
func requestOf(ctx context.Context) *request {
	if r, ok := ctx.Value(requestKey{}).(*request); ok && r.limiter != nil {
		return r
	}
	return nil
}

// Admit returns a context whose work takes turns at l, and paces the request's start. A nil Limiter limits nothing.
func (l *Limiter) Admit(ctx context.Context, c Class) context.Context {
	r := &request{Context: ctx, limiter: l}
	r.class.Store(uint32(c))
	Pace(r)
	return r
}

// Exempt returns a context that is under no Limiter. Use it where a request starts work for which the agent itself may wait.
func Exempt(ctx context.Context) context.Context {
	if requestOf(ctx) == nil {
		return ctx
	}
	return &request{Context: ctx}
}

// Inherit returns ctx under the Limiter and class of the request in from. It is for work that outlives that request.
func Inherit(ctx, from context.Context) context.Context {
	if r := requestOf(from); r != nil {
		return r.limiter.Admit(ctx, ClassOf(from))
	}
	return ctx
}

// ClassOf returns the class of the calls that are made with ctx.
func ClassOf(ctx context.Context) Class {
	if r := requestOf(ctx); r != nil {
		return Class(r.class.Load())
	}
	return Internal
}

// AsRead moves the rest of a request to the class Read. It is for a request that turns out to be an ordinary read.
func AsRead(ctx context.Context) {
	if r := requestOf(ctx); r != nil {
		r.class.Store(uint32(Read))
		r.place.Store(0)
	}
}

// Run calls work, which handles about size bytes. Long work first waits for a turn. If ctx ends during that wait, Run returns an
// error and does not call work.
//
// work must only compute. It must not call Run, or wait for a disk, the network, raft, or a lock whose holder may wait for any of these.
func Run(ctx context.Context, size int, work func()) error {
	if size < Long {
		work()
		return nil
	}
	_, err := Scan(ctx, size, func(*Turn) (struct{}, error) {
		work()
		return struct{}{}, nil
	})
	return err
}

// Compute is like Run for work that has a result.
func Compute[T any](ctx context.Context, size int, work func() (T, error)) (result T, err error) {
	if waitErr := Run(ctx, size, func() { result, err = work() }); waitErr != nil {
		return result, waitErr
	}
	return result, err
}

// Expect announces work of size bytes that the request will do in many short turns. These turns all get the place that one long turn
// would get. Otherwise a crowd of such requests would advance in step, end late together, and all hold their buffers meanwhile.
func Expect(ctx context.Context, size int) {
	if r := requestOf(ctx); r != nil {
		l := r.limiter
		l.mu.Lock()
		defer l.mu.Unlock()
		r.due.Store(l.queues[r.class.Load()].clock + int64(size))
	}
}

// Pace passes the Turnstile of the request's class. Call it where many requests can wake at once. The request's next turn gets a
// new place in the queue.
func Pace(ctx context.Context) {
	if r := requestOf(ctx); r != nil {
		r.place.Store(0)
		r.limiter.queues[r.class.Load()].turnstile.Pass(ctx)
	}
}
