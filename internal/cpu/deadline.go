package cpu

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Deadline is a context with two deadlines. The first one finds a server that hangs. It gives way to the later one as soon as the
// work waits for a turn, because a busy server is no reason to start again elsewhere; see Extend.
//
// The timer starts lazily, at the first call of Done or Err. Most calls on a server never block, and their two timers (per call and
// per attempt) would cost more than the read itself.
type Deadline struct {
	context.Context // the parent
	// OnExtend is called once, when the deadline is extended. It is optional, and must be set before the context is used.
	OnExtend func()
	latest   time.Time

	mu       sync.Mutex
	at       time.Time
	extended bool
	timed    context.Context // nil until start
	timer    *time.Timer     // nil if timed has a timer of its own
	stop     context.CancelFunc
	canceled bool
}

type deadlineKey struct{}

// WithDeadline is like context.WithDeadline, but a wait for a turn moves the deadline to latest. The caller must call Cancel.
func WithDeadline(parent context.Context, at, latest time.Time) *Deadline {
	if parentAt, parentLatest, ok := Deadlines(parent); ok {
		at, latest = earlier(at, parentAt), earlier(latest, parentLatest)
	}
	return &Deadline{Context: parent, at: earlier(at, latest), latest: latest}
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// Deadlines returns the deadline of ctx, and the time to which Extend would move it. ok is false if ctx has no deadline.
func Deadlines(ctx context.Context) (at, latest time.Time, ok bool) {
	at, ok = ctx.Deadline()
	if d, found := ctx.Value(deadlineKey{}).(*Deadline); ok && found {
		if own, _ := d.Deadline(); at.Equal(own) { // otherwise the deadline is that of a plain context
			return at, d.latest, true
		}
	}
	return at, at, ok
}

// Extend moves each Deadline of ctx to its latest time. Run calls it when it has to wait, and so does a call whose server has to.
func Extend(ctx context.Context) {
	d, ok := ctx.Value(deadlineKey{}).(*Deadline)
	if !ok {
		return
	}
	Extend(d.Context)
	if d.extend() && d.OnExtend != nil {
		d.OnExtend()
	}
}

// extend reports whether it has moved the deadline.
func (d *Deadline) extend() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.at.Before(d.latest) || (d.timer != nil && !d.timer.Stop()) {
		return false
	}
	d.at, d.extended = d.latest, true
	if d.timer != nil {
		d.timer.Reset(time.Until(d.at))
	}
	return true
}

// Extended reports whether Extend has moved the deadline.
func (d *Deadline) Extended() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.extended
}

// start starts the timer on first use, and returns the context that it cancels.
func (d *Deadline) start() context.Context {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timed != nil {
		return d.timed
	}
	if !d.extended && !d.at.Before(d.latest) {
		d.timed, d.stop = context.WithDeadline(d.Context, d.at)
	} else {
		timed, cancel := context.WithCancelCause(d.Context)
		timer := time.AfterFunc(time.Until(d.at), func() { cancel(context.DeadlineExceeded) })
		d.timed, d.timer, d.stop = timed, timer, func() {
			timer.Stop()
			cancel(nil)
		}
		if time.Until(d.at) <= 0 {
			timer.Stop()
			cancel(context.DeadlineExceeded)
		}
	}
	if d.canceled {
		d.stop()
	}
	return d.timed
}

// Cancel ends the context, and releases its timer.
func (d *Deadline) Cancel() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.canceled = true
	if d.stop != nil {
		d.stop()
	}
}

func (d *Deadline) Deadline() (time.Time, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.at, true
}

func (d *Deadline) Done() <-chan struct{} { return d.start().Done() }

func (d *Deadline) Err() error {
	timed := d.start()
	err := timed.Err()
	if err != nil && errors.Is(context.Cause(timed), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// Value delegates to d.timed once it exists. The context package uses Value internally to find the cancellation cause and to attach
// child contexts.
func (d *Deadline) Value(key any) any {
	if key == (deadlineKey{}) {
		return d
	}
	d.mu.Lock()
	timed := d.timed
	d.mu.Unlock()
	if timed == nil {
		return d.Context.Value(key)
	}
	return timed.Value(key)
}
