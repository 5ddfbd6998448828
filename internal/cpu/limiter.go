package cpu

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/metrics"
)

// Class says whose work a request is. Work never has to wait until work of another class has ended.
type Class uint8

// When a turn ends, the later classes are served first.
const (
	// Read is for users' reads.
	Read Class = iota
	// Urgent is for the reads that must be as current as DNS, or that show the state of a busy agent.
	Urgent
	// Write is for users' writes, including check updates and session renewals.
	Write
	// Internal is for the calls that another agent makes on its own behalf.
	Internal

	classes
)

// String returns the name that metrics and calls carry.
func (c Class) String() string { return [classes]string{"read", "urgent", "write", "internal"}[c] }

// ParseClass is the inverse of Class.String.
func ParseClass(name string) (_ Class, ok bool) {
	for c := range classes {
		if c.String() == name {
			return c, true
		}
	}
	return Read, false
}

// Limiter hands out turns for long computations. It refuses no work, and is safe for concurrent use.
//
// Each Class has a queue. Work starts if a turn is free, or if nothing else of its class runs. One class therefore cannot block another.
// Only a Scan gives up its turn before it ends, so work also starts if it is far smaller than all that runs in its class.
//
// Within a queue, work starts in the order in which it would end if all of it shared the cores evenly (fair queueing). Each queue
// has a virtual clock, which counts the bytes that every waiting computation would have handled by now. A computation's place is
// the clock at its arrival plus its size. For example, 100 kB overtake a waiting 3 MB, but only until the clock has gained 2.9 MB.
// Small work is therefore quick, and cannot starve large work. A paused Scan waits like new work of one quantum.
type Limiter struct {
	turns func() int

	mu     sync.Mutex
	queues [classes]queue
	delay  Delay
}

type queue struct {
	turnstile *Turnstile
	waits     *metrics.Histogram // nil before PublishMetrics

	running []int64   // the sizes of the work that holds a turn
	waiting []*waiter // sorted by place
	clock   int64
}

type waiter struct {
	size, place int64
	paused      bool // it is a Scan that has begun
	since       time.Time
	granted     chan struct{} // closed when the turn begins
}

// New returns a Limiter. turns returns how many long computations may run at once, which is at least 1.
func New(turns func() int) *Limiter {
	l := &Limiter{turns: turns}
	for c := range l.queues {
		l.queues[c].turnstile = newTurnstile(turns())
	}
	return l
}

// acquire waits for a turn. It returns the cause of ctx if that ends first.
func (l *Limiter) acquire(ctx context.Context, r *request, c Class, size int64) error {
	return l.await(ctx, c, l.enqueue(r, c, size))
}

// await waits until the turn of w begins, or ctx ends. w is nil if the turn has begun.
func (l *Limiter) await(ctx context.Context, c Class, w *waiter) error {
	if w == nil {
		return nil
	}
	deadline.Extend(ctx)
	select {
	case <-w.granted:
		// A woken goroutine runs next on the P of its waker. A chain of turns would thus keep that P from the global run queue,
		// in which the DNS reader waits when no P is free.
		runtime.Gosched()
		return nil
	case <-ctx.Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	q := &l.queues[c]
	at := slices.Index(q.waiting, w)
	if at < 0 {
		return nil // the turn has begun meanwhile
	}
	q.waiting = slices.Delete(q.waiting, at, at+1)
	l.noteWait(q, time.Since(w.since))
	return context.Cause(ctx)
}

// enqueue takes a free turn and returns nil, or else adds a waiter to the queue.
//
// A request keeps its place for its later steps. Otherwise a crowd of requests would all decode their lists before the first one
// is encoded and sent, and all of those lists would be in memory at once.
func (l *Limiter) enqueue(r *request, c Class, size int64) *waiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := &l.queues[c]
	place := q.clock + size
	if due := r.due.Load(); due != 0 {
		if place = due; r.begun.Swap(true) {
			place-- // ahead of the requests that arrived with it
		}
	} else if kept := r.place.Load(); kept != 0 {
		place = min(place, kept-1) // ahead of the requests that arrived with it
	}
	r.place.Store(place)
	if (len(q.waiting) == 0 && l.hasRoom(c)) || q.overtakes(size) {
		l.start(q, &waiter{size: size}, 0)
		return nil
	}
	w := &waiter{size: size, place: place, since: time.Now(), granted: make(chan struct{})}
	q.insert(w)
	return w
}

func (q *queue) insert(w *waiter) {
	at, _ := slices.BinarySearchFunc(q.waiting, w.place+1, func(w *waiter, after int64) int { return cmp.Compare(w.place, after) })
	q.waiting = slices.Insert(q.waiting, at, w)
}

// requeue ends the turn of a scan, and adds it to the queue again. It returns nil if the scan goes on at once.
func (l *Limiter) requeue(c Class, size int64) *waiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := &l.queues[c]
	if !slices.ContainsFunc(l.queues[:], func(q queue) bool { return len(q.waiting) > 0 }) || !q.mayPause(size) {
		return nil
	}
	w := &waiter{size: size, place: q.clock + quantum, paused: true, since: time.Now(), granted: make(chan struct{})}
	q.insert(w)
	l.handOver(c, size)
	if !slices.Contains(q.waiting, w) {
		return nil
	}
	return w
}

// A paused scan keeps its rows in memory, so a crowd of scans must not all begin. A queue holds at least fewPaused of them, and more
// while their sizes add up to at most maxPaused.
const fewPaused, maxPaused = 8, 256 << 20

// mayPause reports whether q has room for another paused scan.
func (q *queue) mayPause(size int64) bool {
	paused := 0
	for _, w := range q.waiting {
		if w.paused {
			paused, size = paused+1, size+w.size
		}
	}
	return paused < fewPaused || size <= maxPaused
}

// release ends a turn, and starts the waiters for which there is room.
func (l *Limiter) release(ended Class, size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.handOver(ended, size)
}

// handOver is release for a caller that holds l.mu.
func (l *Limiter) handOver(ended Class, size int64) {
	running := &l.queues[ended].running
	at := slices.Index(*running, size)
	*running = slices.Delete(*running, at, at+1)
	for c := range slices.Backward(l.queues[:]) {
		for q := &l.queues[c]; len(q.waiting) > 0; {
			next := 0
			if !l.hasRoom(Class(c)) {
				next = slices.IndexFunc(q.waiting, func(w *waiter) bool { return q.overtakes(w.size) })
			}
			if next < 0 {
				break
			}
			w := q.waiting[next]
			q.waiting = slices.Delete(q.waiting, next, next+1)
			l.start(q, w, time.Since(w.since))
			close(w.granted)
		}
	}
}

// hasRoom reports whether work of class c may start. The caller holds l.mu.
func (l *Limiter) hasRoom(c Class) bool {
	used := 0
	for _, q := range l.queues {
		used += len(q.running)
	}
	return len(l.queues[c].running) == 0 || used < l.turns()
}

// farSmaller is the ratio of sizes from which work starts without a free turn. At most three such steps lie between Long and maxSize.
const farSmaller = 32

// overtakes reports whether work is far smaller than all that runs in q.
func (q *queue) overtakes(size int64) bool {
	return len(q.running) > 0 && size*farSmaller <= slices.Min(q.running)
}

// start begins a turn. The caller holds l.mu.
func (l *Limiter) start(q *queue, w *waiter, waited time.Duration) {
	q.running = append(q.running, w.size)
	size := w.size
	if w.paused {
		size = quantum
	}
	q.clock += 1 + size/int64(len(q.waiting)+1)
	l.noteWait(q, waited)
}
