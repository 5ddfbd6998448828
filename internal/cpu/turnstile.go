package cpu

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"consul.internal/internal/deadline"
)

// A yield costs several percent of a small request, so tasks skip a Turnstile while the run queue is known to be short.
const (
	// trusted is how long after the beginning of a completed yield tasks may skip. After half of it, one task renews that proof.
	trusted = 8 * time.Millisecond
	// crowd is the number of tasks in a Turnstile from which nobody may overtake them.
	crowd = 64
)

// Turnstile lets a crowd of tasks into Go's run queue a few at a time. A task takes a slot, yields, and releases the slot. It thus
// leaves only when all goroutines that were runnable have had a processor. The rest of the crowd is parked meanwhile, so nothing
// else queues behind it. No slot is held while a task works or waits for anything but a processor.
type Turnstile struct {
	slots   chan struct{}
	inside  atomic.Int64 // tasks that hold a slot or wait for one
	born    time.Time
	yielded atomic.Int64 // when the last completed yield began, as a duration since born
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
	if t.maySkip() {
		return
	}
	if t.inside.Add(1) > int64(cap(t.slots)) {
		if at, latest, _ := deadline.Of(ctx); at.Before(latest) {
			defer time.AfterFunc(time.Until(at)/4, func() { deadline.Extend(ctx) }).Stop()
		}
	}
	t.slots <- struct{}{}
	began := time.Since(t.born)
	runtime.Gosched()
	t.yielded.Store(int64(began))
	t.inside.Add(-1)
	<-t.slots
}

func (t *Turnstile) maySkip() bool {
	age, inside := time.Since(t.born)-time.Duration(t.yielded.Load()), t.inside.Load()
	if inside == 0 {
		return age < trusted/2
	}
	return age < trusted && inside < crowd
}
