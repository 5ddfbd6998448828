package cpu

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestDeadline checks that a deadline ends as context.WithDeadline does, whether or not it was used before.
func TestDeadline(t *testing.T) {
	gone := errors.New("the client has gone")
	for name, c := range map[string]struct {
		end        func(d *Deadline, parent context.CancelCauseFunc)
		err, cause error
	}{
		"time":   {func(*Deadline, context.CancelCauseFunc) { time.Sleep(time.Second) }, context.DeadlineExceeded, context.DeadlineExceeded},
		"cancel": {func(d *Deadline, _ context.CancelCauseFunc) { d.Cancel() }, context.Canceled, context.Canceled},
		"parent": {func(_ *Deadline, parent context.CancelCauseFunc) { parent(gone) }, context.Canceled, gone},
	} {
		for form := range 4 {
			used, room := form%2 == 1, time.Duration(form/2)*time.Minute
			synctest.Test(t, func(t *testing.T) {
				parent, stop := context.WithCancelCause(t.Context())
				defer stop(nil)
				outer := WithDeadline(parent, time.Now().Add(time.Second), time.Now().Add(time.Second+room))
				defer outer.Cancel()
				inner := WithDeadline(outer, time.Now().Add(time.Hour), time.Now().Add(time.Hour))
				defer inner.Cancel()
				if at, _ := inner.Deadline(); time.Until(at) != time.Second {
					t.Errorf("%s: the deadline is in %v, want that of the parent", name, time.Until(at))
				}
				if used && inner.Err() != nil {
					t.Errorf("%s: ended early with %v", name, inner.Err())
				}
				c.end(outer, stop)
				<-inner.Done()
				if inner.Err() != c.err || context.Cause(inner) != c.cause {
					t.Errorf("%s, used %v, room %v: ended with %v and the cause %v", name, used, room, inner.Err(), context.Cause(inner))
				}
			})
		}
	}
}

// TestExtend checks when a chain of contexts ends. Its innermost one is extended after a time.
func TestExtend(t *testing.T) {
	type wrap func(*testing.T, context.Context) context.Context
	soft := func(at, latest time.Duration) wrap {
		return func(t *testing.T, ctx context.Context) context.Context {
			d := WithDeadline(ctx, time.Now().Add(at*time.Second), time.Now().Add(latest*time.Second))
			t.Cleanup(d.Cancel)
			return d
		}
	}
	plain := func(at time.Duration) wrap {
		return func(t *testing.T, ctx context.Context) context.Context {
			ctx, cancel := context.WithTimeout(ctx, at*time.Second)
			t.Cleanup(cancel)
			return ctx
		}
	}
	detached := func(_ *testing.T, ctx context.Context) context.Context { return context.WithoutCancel(ctx) }
	for name, c := range map[string]struct {
		chain       []wrap
		after, want time.Duration // in seconds
	}{
		"a call and its attempt":   {[]wrap{soft(7, 60), soft(2, 600)}, 1, 60},
		"too late":                 {[]wrap{soft(7, 60), soft(2, 600)}, 3, 3},
		"below a plain deadline":   {[]wrap{plain(5), soft(2, 60)}, 1, 5},
		"a plain deadline between": {[]wrap{soft(7, 60), plain(5), soft(2, 60)}, 1, 5},
		"detached work":            {[]wrap{soft(1, 2), detached, plain(5), soft(3, 60)}, 1, 5},
		"without room":             {[]wrap{soft(2, 2)}, 1, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, ctx := time.Now(), t.Context()
			for _, w := range c.chain {
				ctx = w(t, ctx)
			}
			done := ctx.Done()
			time.Sleep(c.after * time.Second)
			Extend(ctx)
			<-done
			if got := time.Since(began); got != c.want*time.Second || ctx.Err() != context.DeadlineExceeded {
				t.Errorf("%s: ended after %v with %v, want %d s and an exceeded deadline", name, got, ctx.Err(), c.want)
			}
		})
	}
}

func TestOnExtendIsCalledOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := WithDeadline(t.Context(), time.Now().Add(time.Second), time.Now().Add(time.Minute))
		defer d.Cancel()
		calls := 0
		d.OnExtend = func() { calls++ }
		Extend(d)
		Extend(d)
		if calls != 1 || !d.Extended() {
			t.Errorf("OnExtend was called %d times, and Extended = %t; want 1 and true", calls, d.Extended())
		}
	})
}
