package remote_test

import (
	"context"
	"runtime/metrics"
	"sync"
	"testing"
	"testing/synctest"

	"consul.internal/rpc"
)

func goroutinesCreated() uint64 {
	sample := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// TestWorkers checks that the server reuses goroutines for calls, and that long calls do not make other calls wait for a worker.
func TestWorkers(t *testing.T) {
	const calls = 100
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close(t)
		short := func() {
			if _, err := rpc.Call(t.Context(), p.conn, echo, &thing{}); err != nil {
				t.Errorf("a short call failed: %v", err)
			}
		}
		short() // connects
		before := goroutinesCreated()
		for range calls {
			short()
		}
		if got := goroutinesCreated() - before; got >= calls/2 {
			t.Errorf("%d calls in a row started %d goroutines, want fewer than %d", calls, got, calls/2)
		}

		ctx, cancel := context.WithCancel(t.Context())
		var long sync.WaitGroup
		defer long.Wait()
		defer cancel()
		p.handler.calls.Store(0)
		for range calls {
			long.Go(func() { _, _ = rpc.Call(ctx, p.conn, hang, &thing{}) }) // ends with ctx
		}
		synctest.Wait()
		if got := p.handler.calls.Load(); got != calls {
			t.Fatalf("%d long calls are running, want %d", got, calls)
		}
		short()
	})
}
