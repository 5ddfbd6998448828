package federation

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
		end        func(d *deadline, parent context.CancelCauseFunc)
		err, cause error
	}{
		"time":   {func(*deadline, context.CancelCauseFunc) { time.Sleep(time.Second) }, context.DeadlineExceeded, context.DeadlineExceeded},
		"cancel": {func(d *deadline, _ context.CancelCauseFunc) { d.cancel() }, context.Canceled, context.Canceled},
		"parent": {func(_ *deadline, parent context.CancelCauseFunc) { parent(gone) }, context.Canceled, gone},
	} {
		for _, used := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				parent, stop := context.WithCancelCause(t.Context())
				defer stop(nil)
				outer := withDeadline(parent, time.Now().Add(time.Second))
				defer outer.cancel()
				inner := withDeadline(outer, time.Now().Add(time.Hour))
				defer inner.cancel()
				if at, _ := inner.Deadline(); time.Until(at) != time.Second {
					t.Errorf("%s: the deadline is in %v, want that of the parent", name, time.Until(at))
				}
				if used && inner.Err() != nil {
					t.Errorf("%s: ended early with %v", name, inner.Err())
				}
				c.end(outer, stop)
				<-inner.Done()
				if inner.Err() != c.err || context.Cause(inner) != c.cause {
					t.Errorf("%s, used %v: ended with %v and the cause %v", name, used, inner.Err(), context.Cause(inner))
				}
			})
		}
	}
}
