// Package harness has the helpers that tests of several packages share. It builds the
// consul binary once, starts an agent process, waits for a condition, and decides what
// happens to a test that is too long for make test or cannot run on this machine.
//
// It imports only the standard library, so that the tests of every package can use it.
package harness
