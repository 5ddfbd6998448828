package cpu

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/deadline"
)

// TestTurnstileParksACrowd occupies the only slot, as a task does while the run queue is long.
func TestTurnstileParksACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := newTurnstile(1)
		gate.slots <- struct{}{}
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		var passed atomic.Int32
		var wg sync.WaitGroup
		for _, ctx := range []context.Context{t.Context(), canceled} {
			for range crowd {
				wg.Go(func() {
					gate.Pass(ctx)
					passed.Add(1)
				})
			}
		}
		want := func(when string, n int32) {
			synctest.Wait()
			if got := passed.Load(); got != n {
				t.Errorf("%s: %d tasks have passed, want %d", when, got, n)
			}
		}
		want("with a full turnstile", 0)
		<-gate.slots
		want("with a free slot", 2*crowd)
		wg.Wait()
		if len(gate.slots) != 0 {
			t.Error("a slot was not released")
		}
	})
}

func TestOnlyALongWaitAtTheTurnstileExtends(t *testing.T) {
	for wait, want := range map[time.Duration]bool{100 * time.Millisecond: false, 5 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			gate := newTurnstile(1)
			gate.inside.Add(1)
			gate.slots <- struct{}{}
			time.AfterFunc(wait, func() { <-gate.slots })
			d := deadline.With(t.Context(), time.Now().Add(time.Second), time.Now().Add(time.Minute))
			defer d.Cancel()
			gate.Pass(d)
			if d.Extended() != want || d.Err() != nil {
				t.Errorf("after a wait of %v: Extended = %t, Err = %v; want %t and no error", wait, d.Extended(), d.Err(), want)
			}
		})
	}
}

func TestTurnstileIsSkippedWhileTheQueueIsShort(t *testing.T) {
	for _, c := range []struct {
		age    time.Duration
		inside int64
		want   bool
	}{
		{0, 0, true}, {trusted / 2, 0, false}, {trusted / 2, 1, true}, {trusted, 1, false}, {0, crowd - 1, true}, {0, crowd, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			gate := newTurnstile(1)
			gate.Pass(t.Context())
			time.Sleep(c.age)
			gate.inside.Store(c.inside)
			if got := gate.maySkip(); got != c.want {
				t.Errorf("maySkip %v after a yield, with %d tasks inside = %t, want %t", c.age, c.inside, got, c.want)
			}
		})
	}
}
