package federation

import (
	"context"
	"sync"
	"time"
)

// deadline is a context with a deadline whose timer starts lazily, at the first call of Done or Err. Most calls on a server never
// block, and their two timers (per call and per attempt) would cost more than the read itself.
type deadline struct {
	context.Context // the parent
	at              time.Time

	mu       sync.Mutex
	timed    context.Context // nil until start
	stop     context.CancelFunc
	canceled bool
}

// withDeadline is like context.WithDeadline. The caller must call cancel.
func withDeadline(parent context.Context, at time.Time) *deadline {
	if earlier, ok := parent.Deadline(); ok && earlier.Before(at) {
		at = earlier
	}
	return &deadline{Context: parent, at: at}
}

// start starts the timer on first use and returns the underlying context.WithDeadline context.
func (d *deadline) start() context.Context {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timed == nil {
		d.timed, d.stop = context.WithDeadline(d.Context, d.at)
		if d.canceled {
			d.stop()
		}
	}
	return d.timed
}

func (d *deadline) cancel() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.canceled = true
	if d.stop != nil {
		d.stop()
	}
}

func (d *deadline) Deadline() (time.Time, bool) { return d.at, true }
func (d *deadline) Done() <-chan struct{}       { return d.start().Done() }
func (d *deadline) Err() error                  { return d.start().Err() }

// Value delegates to d.timed once it exists. The context package uses Value internally to find the cancellation cause and to attach
// child contexts.
func (d *deadline) Value(key any) any {
	d.mu.Lock()
	timed := d.timed
	d.mu.Unlock()
	if timed == nil {
		return d.Context.Value(key)
	}
	return timed.Value(key)
}

// expired reports whether ctx is done or past its deadline. gRPC fails calls by the clock, which can be ahead of the context's timer.
func expired(ctx context.Context) bool {
	at, ok := ctx.Deadline()
	return ctx.Err() != nil || (ok && !time.Now().Before(at))
}
