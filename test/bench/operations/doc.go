// Package operations measures what everyday operations cost, beside the former release. "make bench-operations" runs it.
//
// A world is a set of agents with data. Each binary gets its own copy of a world, and the two copies take turns at every round of an
// operation, because the speed of a shared machine changes within seconds. The cost is the CPU time of all agents of the copy and of the
// commands that it runs, including their background work. Every reply is checked.
package operations
