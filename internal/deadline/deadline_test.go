package deadline

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestDeadline checks that a deadline ends as context.WithDeadline does, whether or not it was used before.
func TestDeadline(t *testing.T) {
	gone := errors.New("the client has gone")
	for name, c := range map[string]struct {
		end        func(d *Context, parent context.CancelCauseFunc)
		err, cause error
	}{
		"time":   {func(*Context, context.CancelCauseFunc) { time.Sleep(time.Second) }, context.DeadlineExceeded, context.DeadlineExceeded},
		"cancel": {func(d *Context, _ context.CancelCauseFunc) { d.Cancel() }, context.Canceled, context.Canceled},
		"parent": {func(_ *Context, parent context.CancelCauseFunc) { parent(gone) }, context.Canceled, gone},
	} {
		for form := range 4 {
			used, room := form%2 == 1, time.Duration(form/2)*time.Minute
			synctest.Test(t, func(t *testing.T) {
				parent, stop := context.WithCancelCause(t.Context())
				defer stop(nil)
				outer := With(parent, time.Now().Add(time.Second), time.Now().Add(time.Second+room))
				defer outer.Cancel()
				inner := With(outer, time.Now().Add(time.Hour), time.Now().Add(time.Hour))
				defer inner.Cancel()
				if at, _, _ := Of(inner); time.Until(at) != time.Second {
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
			d := With(ctx, time.Now().Add(at*time.Second), time.Now().Add(latest*time.Second))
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
	detached := func(_ *testing.T, ctx context.Context) context.Context { return Detach(ctx) }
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

func TestGreatestGraceCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		call := With(t.Context(), began.Add(7*time.Second), began.Add(time.Minute))
		defer call.Cancel()
		var told []time.Duration
		call.OnProlong = func(grace time.Duration) { told = append(told, grace) }
		for _, grace := range []time.Duration{2 * time.Second, 2 * time.Second, time.Second, 3 * time.Second} {
			attempt := With(call, time.Now().Add(time.Second), began.Add(time.Minute))
			attempt.Done()
			Prolong(attempt, grace)
			if at, _, _ := Of(attempt); time.Until(at) != time.Second+grace {
				t.Errorf("with a grace of %v, an attempt of 1s has %v left", grace, time.Until(at))
			}
			attempt.Cancel()
		}
		late := With(call, began.Add(9*time.Second), began.Add(time.Minute))
		defer late.Cancel()
		Prolong(late, 3*time.Second)
		at, _, _ := Of(late)
		<-late.Done()
		if want := 10 * time.Second; time.Since(began) != want || at.Sub(began) != want {
			t.Errorf("the last attempt announced %v and ended after %v, want the %v of its call", at.Sub(began), time.Since(began), want)
		}
		if want := []time.Duration{2 * time.Second, 3 * time.Second}; !slices.Equal(told, want) || call.Extended() {
			t.Errorf("OnProlong got %v, and Extended = %t; want %v and false", told, call.Extended(), want)
		}
	})
}

// TestChildKeepsItsLimit checks that extending a parent does not remove the time limit of a child.
func TestChildKeepsItsLimit(t *testing.T) {
	children := map[string]func(context.Context) (context.Context, context.CancelFunc){
		"standard": func(p context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(p, 7*time.Second)
		},
		"own": func(p context.Context) (context.Context, context.CancelFunc) { return WithTimeout(p, 7*time.Second, 0) },
	}
	for name, child := range children {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				parent, cancel := WithTimeout(t.Context(), 2*time.Second, 10*time.Minute)
				defer cancel()
				ctx, stop := child(parent)
				defer stop()
				began, done := time.Now(), ctx.Done()
				Extend(ctx)
				<-done
				if took := time.Since(began); took != 7*time.Second {
					t.Errorf("%s child with a limit of 7s ended after %v", name, took)
				}
			})
		})
	}
}

// TestChildSeesTimeout checks that a child reports its parent's timeout as one.
func TestChildSeesTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, cancel := WithTimeout(t.Context(), time.Second, time.Minute)
		defer cancel()
		ctx, stop := context.WithCancel(parent)
		defer stop()
		if <-ctx.Done(); !errors.Is(ctx.Err(), context.DeadlineExceeded) {
			t.Errorf("the parent reports %q, and its child %q", parent.Err(), ctx.Err())
		}
	})
}

func TestOfSeesThroughPlainContexts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		call, cancel := WithTimeout(t.Context(), 2*time.Second, time.Minute)
		defer cancel()
		for name, c := range map[string]struct {
			parent         context.Context
			limit, present time.Duration
		}{
			"a shorter limit": {call, time.Second, time.Second},
			"a longer limit":  {call, 7 * time.Second, 2 * time.Second},
			"detached work":   {Detach(call), 7 * time.Second, 7 * time.Second},
		} {
			ctx, stop := context.WithTimeout(c.parent, c.limit)
			if at, latest, _ := Of(ctx); time.Until(at) != c.present || time.Until(latest) != c.limit {
				t.Errorf("%s: Of = %v and %v, want %v and %v", name, time.Until(at), time.Until(latest), c.present, c.limit)
			}
			stop()
		}
	})
}
