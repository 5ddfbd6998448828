//go:build race

package store

// underRace makes the cluster tests smaller. The race detector slows them down five to
// ten times, and the runs without it find everything but races.
const underRace = true
