package limit

import (
	"net/netip"
	"sync"
	"time"
)

// Queue distributes work to a limited number of goroutines. When all are busy, elements wait in a backlog.
//
// The backlog tells a burst from a flood by its duration. A burst, such as a full socket that is read at once, may fill the backlog
// up to the burst limit, because the workers will catch up. If the backlog is still not empty burstTime after it outgrew the number
// of workers, they will not. The backlog then shrinks to that number until it is empty, so that new elements wait only briefly.
// It drops old elements, because their clients time out first.
type Queue[T any] struct {
	most    int
	burst   int
	handoff chan T // hands elements directly to idle goroutines
	cpus    *semaphore

	mu      sync.Mutex
	closed  bool
	running int
	idle    int         // how many of the running goroutines are waiting for work
	away    int         // how many of the running goroutines are exempt from the limit because they called Leave
	backlog *backlog[T] // allocated when first needed
	crowded time.Time   // when the backlog outgrew most; zero if it has been empty since
}

const (
	// burstTime is the shortest timeout of common resolvers. An element that waits longer is useless to its client.
	burstTime = time.Second
	// burstBytes limits the size of a burst's elements together.
	burstBytes = 4 << 20
)

// maxIdle is how many idle goroutines are kept for reuse. Reuse avoids growing a new stack, which would take a fifth of the time
// spent on a query. The limit is high because goroutines that wait for upstream servers become idle in bursts.
const maxIdle = 128

// NewQueue returns a Queue limited to the given number of worker goroutines. As many elements can wait, or up to burst
// elements for a short time.
func NewQueue[T any](most, burst int) *Queue[T] {
	return &Queue[T]{most: most, burst: burst, handoff: make(chan T, maxIdle), cpus: newSemaphore()}
}

// Close stops the idle goroutines. Elements added later are still processed.
func (q *Queue[T]) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.closed = true
		q.running -= q.idle
		q.idle = 0
		close(q.handoff)
	}
}

// Add submits v, which takes size bytes, for processing. If run is true, the caller must start a goroutine that processes v and
// then calls Next. dropped is the number of waiting elements that were evicted.
func (q *Queue[T]) Add(v T, from netip.Addr, size int) (run bool, dropped int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.idle > 0 {
		q.idle--
		q.handoff <- v // the channel has room for all idle goroutines
		return false, 0
	}
	if q.running-q.away < q.most {
		q.running++
		return true, 0
	}
	if q.backlog == nil {
		q.backlog = newBacklog[T]()
	}
	if q.backlog.len() == 0 {
		q.crowded = time.Time{}
	}
	q.backlog.push(v, from, size)
	return false, q.trim()
}

// trim drops the elements for which the backlog has no room, and returns their number. The caller holds q.mu.
func (q *Queue[T]) trim() (dropped int) {
	b := q.backlog
	if b.len() <= q.most {
		return 0
	}
	now := time.Now()
	if q.crowded.IsZero() {
		q.crowded = now
	}
	flood := now.Sub(q.crowded) > burstTime
	for b.len() > q.most && (flood || b.len() > q.burst || b.bytes > burstBytes) {
		b.drop()
		dropped++
	}
	return dropped
}

// Acquire waits for a CPU slot and returns the function that releases it. Call release when the
// work is done or starts to wait for another machine; further calls do nothing. The slot is
// released automatically after holdTime.
func (q *Queue[T]) Acquire() (release func()) { return q.cpus.acquire() }

// maxAway is how many goroutines can be between Leave and Return at a time. It exceeds the number of queries that may wait for
// upstream servers.
const maxAway = 25_000

// Leave exempts the calling worker from the goroutine limit while it waits for another machine, until it calls Return. If run is
// true, the caller must start a goroutine for v, as after Add. If left is false, maxAway workers are already exempt and nothing has
// changed.
func (q *Queue[T]) Leave() (left bool, v T, run bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.away == maxAway {
		return false, v, false
	}
	q.away++
	if q.backlog.len() == 0 || q.running-q.away >= q.most {
		return true, v, false
	}
	q.running++
	return true, q.backlog.pop(), true
}

// Return makes a worker count against the goroutine limit again after a successful Leave.
func (q *Queue[T]) Return() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.away--
}

// Active returns the number of elements that are queued or being processed.
func (q *Queue[T]) Active() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.running - q.idle + q.backlog.len()
}

// Next returns the next element for a worker goroutine, possibly blocking until one arrives. If
// ok is false, the goroutine must exit.
func (q *Queue[T]) Next() (v T, ok bool) {
	q.mu.Lock()
	surplus := q.running-q.away > q.most // Return can push the count over the limit
	if q.backlog.len() == 0 && !surplus && !q.closed && q.idle < maxIdle {
		q.idle++
		q.mu.Unlock()
		v, ok = <-q.handoff
		return v, ok
	}
	defer q.mu.Unlock()
	if q.backlog.len() == 0 || surplus {
		q.running--
		return v, false
	}
	return q.backlog.pop(), true
}
