package cpu

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"
)

// trusted is how long tasks skip an empty Turnstile after one has passed it. A yield may wake a thread, which would add several
// percent to the cost of a small request.
const trusted = 4 * time.Millisecond

// Turnstile lets a crowd of tasks into Go's run queue a few at a time. A task takes a slot, yields, and releases the slot. It thus
// leaves only when all goroutines that were runnable have had a processor. The rest of the crowd is parked meanwhile, so nothing
// else queues behind it. No slot is held while a task works or waits for anything but a processor.
type Turnstile struct {
	slots  chan struct{}
	born   time.Time
	passed atomic.Int64 // when the last task left, as a duration since born
}

// NewTurnstile returns a Turnstile with a slot for each core.
func NewTurnstile() *Turnstile { return newTurnstile(Cores()) }

func newTurnstile(slots int) *Turnstile {
	return &Turnstile{slots: make(chan struct{}, slots), born: time.Now().Add(-trusted)}
}

// Pass returns when the caller may go on. It waits even if ctx has ended, because clients also leave in crowds.
//
// A long wait extends the deadline of ctx, as a wait for a turn does. A short one is too common for that, since the deadline must
// still find a server that hangs.
func (t *Turnstile) Pass(ctx context.Context) {
	if len(t.slots) == 0 && time.Since(t.born)-time.Duration(t.passed.Load()) < trusted {
		return
	}
	if len(t.slots) == cap(t.slots) {
		if at, latest, _ := Deadlines(ctx); at.Before(latest) {
			defer time.AfterFunc(time.Until(at)/4, func() { Extend(ctx) }).Stop()
		}
	}
	t.slots <- struct{}{}
	runtime.Gosched()
	t.passed.Store(int64(time.Since(t.born)))
	<-t.slots
}
