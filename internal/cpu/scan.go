package cpu

import (
	"context"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
)

// quantum is the size of the work between two pauses of a scan. It takes a few milliseconds.
const quantum = 16 * Long

// Turn lets a scan pause for other work, and end with its request. It belongs to one goroutine. A nil *Turn never pauses or ends.
type Turn struct {
	ctx     context.Context
	request *request // nil if ctx is under no Limiter
	class   Class
	size    int64

	held, taken  bool // the scan has a turn; it has had one
	recent, done int64
	err          error
}

// Scan is like Run for work that reports its progress to Turn.Spend, and that must hold no lock meanwhile. size is an estimate: short
// work takes a turn when it proves to be long. If ctx ends during the scan, Scan returns that error instead of the result.
func Scan[T any](ctx context.Context, size int, work func(*Turn) (T, error)) (none T, _ error) {
	t := &Turn{ctx: ctx, request: requestOf(ctx), size: int64(max(size, Long))}
	defer t.release()
	if size >= Long {
		if t.take(); t.err != nil {
			return none, t.err
		}
	}
	result, err := work(t)
	if t.err != nil {
		return none, t.err
	}
	return result, err
}

// Spend counts size bytes of work, and pauses after each quantum if other work waits. Once the request has ended, Spend always
// returns an error. The scan should then return, and need not pass the error on.
func (t *Turn) Spend(size int) error {
	if t == nil {
		return nil
	}
	if t.recent += int64(size); t.recent >= quantum && t.err == nil {
		t.pause()
	}
	return t.err
}

// Rows is like Spend for a number of rows.
func (t *Turn) Rows(n int) error { return t.Spend(n * Record) }

// Taken reports whether the scan has taken a turn, for which it may have waited.
func (t *Turn) Taken() bool { return t.taken }

func (t *Turn) pause() {
	if t.done < huge && t.done+t.recent >= huge {
		deadline.Extend(t.ctx)
	}
	t.done, t.recent = t.done+t.recent, 0
	switch {
	case t.ctx.Err() != nil:
		t.err = fault.With(fault.Unavailable, context.Cause(t.ctx))
	case !t.held:
		t.take()
	default:
		l := t.request.limiter
		t.begin(l.await(t.ctx, t.class, l.requeue(t.class, t.size)))
	}
}

func (t *Turn) take() {
	if t.request == nil {
		return
	}
	t.class = Class(t.request.class.Load())
	t.begin(t.request.limiter.acquire(t.ctx, t.request, t.class, t.size))
	if t.held && t.size >= huge {
		deadline.Extend(t.ctx)
	}
}

// begin notes the outcome of a wait for a turn.
func (t *Turn) begin(err error) {
	t.held, t.taken = err == nil, true
	if err != nil {
		t.err = fault.With(fault.Unavailable, err)
	}
}

func (t *Turn) release() {
	if t.held {
		t.request.limiter.release(t.class, t.size)
	}
}
