//go:build !linux || portable

package main

// reapOrphans only runs f, because the program is PID 1 only in containers on Linux.
func reapOrphans(f func() int) int { return f() }
