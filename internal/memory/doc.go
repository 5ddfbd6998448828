// Package memory divides the memory that an agent may use (G21).
//
// A Plan derives the size of each cache, and of the budgets for replies, from one figure. Replies admits the large replies that
// are in progress, so that their memory does not grow with the number of readers.
package memory
