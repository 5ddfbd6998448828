package deadline

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// TestLikeWithTimeout compares the result of After, and a context below it, with those of the standard library.
func TestLikeWithTimeout(t *testing.T) {
	type key struct{}
	stopped := errors.New("stopped")
	state := func(c context.Context) string {
		end, _ := c.Deadline()
		return fmt.Sprint(c.Err(), context.Cause(c), c.Value(key{}), end)
	}
	for _, event := range []string{"none", "timeout", "cancel", "parent's cancel", "parent's timeout"} {
		for _, waitsEarly := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				parent, stop := context.WithCancelCause(context.WithValue(t.Context(), key{}, "value"))
				defer stop(nil)
				if event == "parent's timeout" {
					var cancel context.CancelFunc
					parent, cancel = context.WithTimeoutCause(parent, time.Second/2, stopped)
					defer cancel()
				}
				got := After(parent, time.Second)
				defer got.Cancel()
				want, cancel := context.WithTimeout(parent, time.Second)
				defer cancel()
				if waitsEarly {
					got.Done()
				}
				switch event {
				case "timeout", "parent's timeout":
					time.Sleep(time.Second)
				case "cancel":
					got.Cancel()
					cancel()
				case "parent's cancel":
					stop(stopped)
				}
				synctest.Wait()
				if state(got) != state(want) {
					t.Errorf("%s, %v: got %s, want %s", event, waitsEarly, state(got), state(want))
				}
				child, cancelChild := context.WithCancel(got)
				defer cancelChild()
				<-child.Done()
				<-want.Done()
				if state(child) != state(want) {
					t.Errorf("%s, %v: the child has %s, want %s", event, waitsEarly, state(child), state(want))
				}
			})
		}
	}
}

func TestNoTimerWithoutWaiting(t *testing.T) {
	parent := t.Context()
	allocs := testing.AllocsPerRun(10, func() {
		c := After(parent, time.Hour)
		defer c.Cancel()
		if c.Err() != nil || c.Value(0) != nil {
			t.Error("the context has ended, or has a value")
		}
	})
	if allocs > 1 {
		t.Errorf("%v allocations", allocs)
	}
}
