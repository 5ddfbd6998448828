// Package memnet simulates a lossy network in memory, for tests. Hosts listen, dial and
// exchange packets. A rule for each direction between two hosts can delay, drop, cut or
// refuse traffic, and may change at any time. A single port can be cut or rejected, and a host frozen. The
// package uses no sockets: callers block on channels and timers, so an hour
// passes instantly in a testing/synctest bubble.
//
// A stream behaves like TCP: data stays in order and is never lost, but retransmissions
// delay it, as loss.go describes. A cut in either direction stalls the stream, since acknowledgements cannot get
// through. Once the cut heals, data flows again at the next retransmission, subject to
// exponential backoff. Buffers are bounded, so a slow reader blocks the writer. Half-closes,
// resets and refused connections return the same errors as the kernel.
//
// A Line gives a bandwidth and a queue to all rules that share it. The package does not model
// slow start, the smaller window after a loss, delayed acknowledgements, keepalives or user
// timeouts, and does not resolve names. For a given seed, each direction sees the same loss and
// jitter regardless of what other hosts do.
package memnet
