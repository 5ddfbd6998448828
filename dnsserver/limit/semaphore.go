package limit

import (
	"runtime"
	"time"
)

// holdTime is how long a query may hold a CPU slot before it is presumed blocked and the slot
// is released. It is several times what an in-memory answer takes, yet lets each slot admit
// 5,000 queries per second that block on a server or a remote datacenter.
const holdTime = 200 * time.Microsecond

type semaphore chan struct{}

// newSemaphore returns a semaphore that leaves one CPU free for reading sockets. The scheduler
// polls the network only when a CPU is idle or every ten milliseconds, which is long enough
// for the receive buffer to overflow.
func newSemaphore() semaphore { return make(semaphore, max(1, runtime.GOMAXPROCS(0)-1)) }

// acquire waits for a slot and returns the function that releases it. The function may be
// called more than once, by any goroutine.
func (s semaphore) acquire() (release func()) {
	s <- struct{}{}
	put := func() { <-s }
	t := time.AfterFunc(holdTime, put)
	return func() {
		if t.Stop() {
			put()
		}
	}
}
