// Package cpu keeps heavy work from delaying DNS, raft and gossip (G17).
//
// Go's scheduler has no priorities. A goroutine that wakes while all processors (Ps) are busy goes to the end of the run queue, and
// waits for up to 10 ms behind each goroutine in it. Three measures keep that queue short, and they work only together:
//
//   - A Limiter lets only as many long computations run as there are cores. The others wait for a turn; see Run.
//     A Scan gives up its turn every few milliseconds, and ends with its request.
//   - Procs gives the scheduler more Ps than cores. A goroutine that wakes then finds a free P, and the kernel prefers its thread,
//     because that thread has slept.
//   - A Turnstile lets a crowd of short tasks into the run queue a few at a time; see Pace.
//
// Work is classified by its caller, not by its method. The HTTP API and the server port put each request under the Limiter, with
// a Class in its context. Work without such a context, like the leader's loops and DNS, never waits here.
package cpu
