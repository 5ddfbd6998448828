package rpc

import (
	"context"
	"errors"
	"io"
	"reflect"
	"sync"

	"consul.internal/internal/fault"
)

// Pipe returns the two ends of an in-process stream, which is closed when ctx is done.
func Pipe(ctx context.Context) (near, far *PipeEnd) {
	ctx, cancel := context.WithCancelCause(ctx)
	a, b := make(chan any), make(chan any)
	return &PipeEnd{ctx: ctx, cancel: cancel, out: a, in: b}, &PipeEnd{ctx: ctx, cancel: cancel, out: b, in: a}
}

// PipeEnd is one end of a Pipe.
type PipeEnd struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	out    chan<- any
	in     <-chan any
	once   sync.Once
}

// Send passes v to the other end, which receives a shallow copy.
func (p *PipeEnd) Send(v any) error {
	select {
	case p.out <- v:
		return nil
	case <-p.ctx.Done():
		return p.ended()
	}
}

// Recv waits for the next value and stores it in *into. The types must match.
func (p *PipeEnd) Recv(into any) error {
	select {
	case v := <-p.in:
		from, to := reflect.Indirect(reflect.ValueOf(v)), reflect.ValueOf(into).Elem()
		if from.Type() != to.Type() {
			return fault.Newf(fault.Invalid, "bug: a stream got a message of type %s where %s was expected", from.Type(), to.Type())
		}
		to.Set(from)
		return nil
	case <-p.ctx.Done():
		return p.ended()
	}
}

func (p *PipeEnd) ended() error {
	err := context.Cause(p.ctx)
	if errors.Is(err, context.Canceled) {
		return io.EOF
	}
	return err
}

// Close ends the stream without an error.
func (p *PipeEnd) Close() error {
	p.End(nil)
	return nil
}

// End closes the stream. The other side receives err, or io.EOF if err is nil.
func (p *PipeEnd) End(err error) {
	if err == nil {
		err = io.EOF
	}
	p.once.Do(func() { p.cancel(err) })
}
