//go:build race

package harness

// Race reports whether the race detector is on. It slows tests down five to ten times,
// and the runs without it find everything but races, so the heaviest tests do less.
const Race = true
