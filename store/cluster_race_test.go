//go:build race

package store

// underRace tells that the race detector is on.
const underRace = true
