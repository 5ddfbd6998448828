package cpu

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/metrics"
)

// A bench starts computations that last until the test ends them.
type bench struct {
	*Limiter
	t  *testing.T
	wg sync.WaitGroup

	mu      sync.Mutex
	started []string
	ends    map[string]chan struct{} // of the running computations
}

func withBench(t *testing.T, turns int, test func(b *bench)) {
	synctest.Test(t, func(t *testing.T) {
		b := &bench{Limiter: New(func() int { return turns }), t: t, ends: map[string]chan struct{}{}}
		test(b)
		b.drain()
		b.wg.Wait()
		for p, q := range b.queues {
			if len(q.running) != 0 || len(q.waiting) != 0 {
				t.Errorf("class %s ends with %d turns and %d waiters, want none", Class(p), len(q.running), len(q.waiting))
			}
		}
	})
}

// work returns a computation that lasts until end is called with its name.
func (b *bench) work(name string) func() {
	return func() {
		end := make(chan struct{})
		b.mu.Lock()
		b.started, b.ends[name] = append(b.started, name), end
		b.mu.Unlock()
		<-end
	}
}

// ask starts a request with a step of one size for each name.
func (b *bench) ask(p Class, size int, names ...string) {
	b.wg.Go(func() {
		ctx := b.Admit(b.t.Context(), p)
		for _, name := range names {
			if err := Run(ctx, size, b.work(name)); err != nil {
				b.t.Errorf("Run(%s) = %v", name, err)
			}
		}
	})
	synctest.Wait()
}

func (b *bench) running() (names []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range b.started {
		if b.ends[name] != nil {
			names = append(names, name)
		}
	}
	return names
}

func (b *bench) end(name string) {
	b.mu.Lock()
	close(b.ends[name])
	delete(b.ends, name)
	b.mu.Unlock()
	synctest.Wait()
}

// drain ends all computations, and returns the order in which they have started.
func (b *bench) drain() string {
	for running := b.running(); len(running) > 0; running = b.running() {
		b.end(running[0])
	}
	return strings.Join(b.started, " ")
}

func (b *bench) wantRunning(want string) {
	b.t.Helper()
	if got := b.running(); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(strings.FieldsSeq(want))) {
		b.t.Errorf("running: %q, want %q", got, want)
	}
}

func TestOnlyLongWorkWaits(t *testing.T) {
	withBench(t, 2, func(b *bench) {
		for _, name := range []string{"a", "b", "c", "d"} {
			b.ask(Read, Long, name)
		}
		b.ask(Read, Long-1, "short")
		b.wg.Go(func() { _ = Run(b.t.Context(), 100*Long, b.work("own")) })
		synctest.Wait()
		b.wg.Go(func() { _ = Run(Exempt(b.Admit(b.t.Context(), Read)), 100*Long, b.work("exempt")) })
		synctest.Wait()
		b.wantRunning("a b short own exempt")
		b.end("b")
		b.wantRunning("a short own exempt c")
	})
}

func TestClasses(t *testing.T) {
	withBench(t, 2, func(b *bench) {
		for _, name := range []string{"r1", "r2", "r3", "r4"} {
			b.ask(Read, Long, name)
		}
		for _, name := range []string{"u1", "u2", "u3"} {
			b.ask(Urgent, Long, name)
		}
		b.ask(Internal, Long, "i1")
		b.ask(Write, Long, "w1")
		b.wantRunning("r1 r2 u1 i1 w1")
		for _, name := range []string{"i1", "w1", "r1"} {
			b.end(name)
		}
		b.wantRunning("r2 u1") // the cores are in use
		b.end("r2")
		b.wantRunning("u1 u2 r3") // urgent work goes first, but no class starves
	})
}

func TestSmallWorkGoesFirst(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		b.ask(Read, Long, "first")
		b.ask(Read, 30*Long, "large1")
		b.ask(Read, 30*Long, "large2")
		b.ask(Read, 10*Long, "medium")
		b.ask(Read, Long, "small")
		if got, want := b.drain(), "first small medium large1 large2"; got != want {
			t.Errorf("order = %q, want %q", got, want)
		}
	})
}

// TestLargeWorkIsNotStarved keeps small work waiting at all times. With an even share of the core, the large work would end after
// each of the others had run as often as it is larger.
func TestLargeWorkIsNotStarved(t *testing.T) {
	const others, times = 4, 30
	withBench(t, 1, func(b *bench) {
		for i := range others {
			b.ask(Read, Long, fmt.Sprint("early", i))
		}
		b.ask(Read, times*Long, "large")
		passed := 0
		for ; !slices.Contains(b.running(), "large") && passed <= (others+1)*times; passed++ {
			b.end(b.running()[0])
			b.ask(Read, Long, fmt.Sprint("small", passed))
		}
		if passed < times || passed > (others+1)*times {
			t.Errorf("%d small computations went first, want %d to %d", passed, times, (others+1)*times)
		}
	})
}

func TestHugeWorkBlocksNoSmallWork(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		b.ask(Read, 1000*Long, "huge1")
		b.ask(Read, 1000*Long, "huge2")
		b.ask(Read, 100*Long, "large")
		b.ask(Read, 2*Long, "small1")
		b.ask(Read, 2*Long, "small2")
		b.wantRunning("huge1 small1")
		b.end("small1")
		b.wantRunning("huge1 small2")
		b.end("huge1")
		b.end("small2")
		b.wantRunning("large")
	})
}

func TestHugeWorkExtendsTheDeadline(t *testing.T) {
	for size, want := range map[int]bool{Long: false, huge: true} {
		withBench(t, 1, func(b *bench) {
			d := deadline.With(b.Admit(b.t.Context(), Read), time.Now().Add(time.Second), time.Now().Add(time.Minute))
			defer d.Cancel()
			if err := Run(d, size, func() {}); err != nil || d.Extended() != want {
				t.Errorf("Run of %d bytes = %v, and Extended = %t; want %t", size, err, d.Extended(), want)
			}
		})
	}
}

func TestRequestKeepsItsPlace(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		b.ask(Read, Long, "first")
		for _, name := range []string{"a", "b", "c", "d"} {
			b.ask(Read, 10*Long, name+"1", name+"2")
		}
		if got, want := b.drain(), "first a1 b1 a2 b2 c1 d1 c2 d2"; got != want {
			t.Errorf("order = %q, want %q: at most two requests are half done", got, want)
		}
	})
}

func TestCanceledRequestLeaves(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		b.ask(Read, Long, "first")
		gone := errors.New("the client has gone")
		ctx, cancel := context.WithCancelCause(b.t.Context())
		b.wg.Go(func() {
			if err := Run(b.Admit(ctx, Read), Long, b.work("canceled")); !errors.Is(err, gone) {
				t.Errorf("Run = %v, want %v", err, gone)
			}
		})
		b.ask(Read, Long, "next")
		cancel(gone)
		synctest.Wait()
		if got := b.Waiting(Read); got != 1 {
			t.Errorf("Waiting = %d, want 1", got)
		}
		if got, want := b.drain(), "first next"; got != want {
			t.Errorf("order = %q, want %q", got, want)
		}
	})
}

// TestCancelAtTheTurn cancels a request at the instant at which it gets its turn. withBench checks that the turn is not lost.
func TestCancelAtTheTurn(t *testing.T) {
	for range 50 {
		withBench(t, 1, func(b *bench) {
			ctx, cancel := context.WithCancel(b.t.Context())
			defer cancel()
			_ = Run(b.Admit(b.t.Context(), Read), Long, func() {
				b.wg.Go(func() { _ = Run(b.Admit(ctx, Read), Long, func() {}) })
				synctest.Wait()
				cancel()
			})
		})
	}
}

func TestPanicReturnsTheTurn(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		func() {
			defer func() { _ = recover() }()
			_ = Run(b.Admit(b.t.Context(), Read), Long, func() { panic("bug") })
		}()
		b.ask(Read, Long, "next")
		b.wantRunning("next")
	})
}

func TestGoroutinesOfARequestTakeTurns(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		ctx := b.Admit(b.t.Context(), Read)
		for name, ctx := range map[string]context.Context{"a": ctx, "b": ctx, "c": Inherit(b.t.Context(), ctx)} {
			b.wg.Go(func() { _ = Run(ctx, Long, b.work(name)) })
			synctest.Wait()
		}
		if got := b.Waiting(Read); got != 2 {
			t.Errorf("Waiting = %d, want 2", got)
		}
	})
}

func TestDelay(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		registry := metrics.New(metrics.Config{Prefix: "consul", Retention: time.Hour, Filter: metrics.Filter{Default: true}})
		b.PublishMetrics(registry)
		want := func(when string, count int, longest time.Duration) {
			t.Helper()
			if got := b.Delay(); got.Count != count || got.Longest != longest {
				t.Errorf("%s: Delay = %+v, want %d waits of up to %v", when, got, count, longest)
			}
		}
		b.ask(Read, Long, "a")
		b.ask(Read, Long, "b")
		b.ask(Read, Long, "c")
		time.Sleep(longWait / 2)
		b.end("a")
		want("after a short wait", 0, 0)
		time.Sleep(3*time.Second - longWait/2)
		want("during a long wait", 1, 3*time.Second)
		text := string(registry.PrometheusText())
		for _, line := range []string{`consul_cpu_waiting{class="read"} 1`, `consul_cpu_turn_wait_seconds_sum{class="read"} 0.5`} {
			if !strings.Contains(text, line+"\n") {
				t.Errorf("the metrics lack %s:\n%s", line, text)
			}
		}
		b.drain()
		time.Sleep(remembered)
		want("after the wait", 1, 3*time.Second)
		time.Sleep(time.Second)
		want("much later", 0, 0)
	})
}

func TestExpectedWorkKeepsItsPlace(t *testing.T) {
	withBench(t, 1, func(b *bench) {
		b.ask(Read, Long, "blocker")
		for _, name := range []string{"first", "second", "third"} {
			b.wg.Go(func() {
				ctx := b.Admit(b.t.Context(), Read)
				Expect(ctx, 100*Long)
				for part := range 2 {
					if err := Run(ctx, Long, b.work(fmt.Sprint(name, part))); err != nil {
						b.t.Errorf("Run(%s) = %v", name, err)
					}
					Pace(ctx)
				}
			})
			synctest.Wait()
		}
		b.ask(Read, 2*Long, "short")
		// The second request takes the turn while the first one writes its part.
		if got, want := b.drain(), "blocker short first0 second0 first1 second1 third0 third1"; got != want {
			b.t.Errorf("the work has started in the order %q, want %q", got, want)
		}
	})
}
