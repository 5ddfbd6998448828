package leader_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/server/leader"
	"consul.internal/test/stubs"
	"go.uber.org/zap"
)

// TestSuspects checks that a suspected member that does not respond turns critical before the
// pool declares it failed, and stays critical until it answers.
func TestSuspects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		var state struct {
			status    leader.Status
			silent    bool
			reachable bool
			looks     int
		}
		state.reachable = true
		set := func(f func()) { w.mu.Lock(); defer w.mu.Unlock(); f() }
		suspects, changed := make(chan string, 9), make(chan struct{}, 1)
		r := stubs.Reconciler(&leader.Reconciler{
			Caller: w, Self: "id-me", PoolStarted: time.Now(), Log: zap.NewNop(), Suspects: suspects, Changed: changed,
			Members: func() []leader.Member {
				w.mu.Lock()
				defer w.mu.Unlock()
				return []leader.Member{client("c", state.status), client("me", leader.Alive)}
			},
			Reachable: func(context.Context, leader.Member) bool { w.mu.Lock(); defer w.mu.Unlock(); return state.reachable },
			Unresponsive: func(ctx context.Context, _ string) bool {
				select {
				case <-time.After(time.Second):
				case <-ctx.Done():
				}
				w.mu.Lock()
				defer w.mu.Unlock()
				state.looks++
				return state.silent
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); r.Run(ctx) }()
		at := func(d time.Duration, looks int, want string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if got := w.takeTrace(); got != want {
				t.Errorf("%q, want %q", got, want)
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			if state.looks != looks {
				t.Errorf("%d looks, want %d", state.looks, looks)
			}
		}
		at(time.Millisecond, 0, "c passing|me passing")
		suspects <- "c"
		at(1100*time.Millisecond, 1, "") // it responds

		set(func() { state.silent, state.reachable = true, false })
		suspects <- "c"
		suspects <- "c" // is being probed
		suspects <- "me"
		suspects <- "nobody"
		at(1100*time.Millisecond, 4, "c critical")
		changed <- struct{}{} // something else has happened; the pool still has it as alive
		suspects <- "c"
		at(5*time.Second, 4, "")
		set(func() { state.reachable = true }) // it was disconnected for some seconds
		at(1100*time.Millisecond, 4, "c passing")

		set(func() { state.reachable = false })
		suspects <- "c"
		at(1100*time.Millisecond, 5, "c critical")
		set(func() { state.status = leader.Failed })
		changed <- struct{}{}
		at(5*time.Second, 5, "")
		suspects <- "c" // nobody suspects that any more
		at(1100*time.Millisecond, 6, "")
		set(func() { state.status, state.reachable = leader.Alive, true })
		changed <- struct{}{}
		at(time.Millisecond, 6, "c passing")

		suspects <- "c"
		at(1100*time.Millisecond, 7, "c critical")
		set(func() { state.status, state.silent = leader.Failed, false })
		at(time.Second, 7, "")
		suspects <- "c" // it restarts during this probe, and so it responds
		time.Sleep(500 * time.Millisecond)
		set(func() { state.status = leader.Alive })
		changed <- struct{}{}
		at(2*time.Second, 8, "c passing")

		suspects <- "c"
		time.Sleep(time.Millisecond)
		cancel() // during a probe
		<-done
		if got := w.takeTrace(); got != "" {
			t.Errorf("%q after the leadership", got)
		}
	})
}

// TestSuspectThatHasMoved checks that probes of a member's old address say nothing about its new one.
func TestSuspectThatHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, m, suspects := newWorld(), client("c", leader.Alive), make(chan string)
		r := stubs.Reconciler(&leader.Reconciler{
			Caller: w, PoolStarted: time.Now(), Log: zap.NewNop(), Suspects: suspects,
			Members: func() []leader.Member {
				w.mu.Lock()
				defer w.mu.Unlock()
				return []leader.Member{m}
			},
			Unresponsive: func(context.Context, string) bool {
				w.mu.Lock()
				defer w.mu.Unlock()
				m.Address = "10.0.0.77"
				return true
			},
		})
		go r.Run(t.Context())
		synctest.Wait()
		w.takeTrace()
		suspects <- "c"
		synctest.Wait()
		if got := w.takeTrace(); got != "" {
			t.Errorf("did %q", got)
		}
	})
}
