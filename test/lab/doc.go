// Package lab starts unmodified agents for the scenarios and the simulation.
//
// A Cluster runs in fake time, inside a Bubble. Each of its agents has a host of a network in memory, and serves DNS and HTTP there.
// WithSites builds a federation from a list of agents, and WithFleet an enrolled one.
//
// A scenario waits in one of four ways:
//
//   - Settle runs a healthy federation to its fixed point.
//   - Eventually repeats a Look until the deadline of a promise.
//   - Consistently repeats a Look for a time in which it must hold.
//   - time.Sleep is for tests whose subject is a deadline, such as the end of a drain.
//
// What a promise says holds at once, such as G9, gets a single look.
//
// Tests that need the kernel's sockets use a Real agent, in real time. Tests that need a process use harness.Agent.
package lab
