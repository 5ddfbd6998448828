package steer

import (
	"math"

	"consul.internal/model/catalog"
)

// Balance returns the position of the share that gets a connection, after the one at position drawn has had its turn. It
// keeps to the level of that share, so that legs and levels get their parts whatever the target's Balance is.
//
// The source is the Key of the caller. The function open returns the connections of a share's instance, or false if the
// instance must not be used.
func Balance(shares []Share, drawn int, source uint64, open func(n int) (int64, bool)) int {
	picked := shares[drawn]
	if picked.Target.Balance != catalog.LeastConnections && picked.Target.Balance != catalog.SourceHash {
		return drawn
	}
	best, lowest := drawn, math.Inf(1)
	for offset := range shares {
		n := (drawn + offset) % len(shares) // the drawn one wins a tie
		s := shares[n]
		if s.Level != picked.Level {
			continue
		}
		count, usable := open(n)
		cost := float64(count)
		if picked.Target.Balance == catalog.SourceHash { // rendezvous hashing, as in Picker.best
			cost = -math.Log(uniform(source ^ instanceKey(s.Target, s.Instance)))
		}
		if cost /= s.Share; usable && cost < lowest {
			best, lowest = n, cost
		}
	}
	return best
}

// uniform hashes x to a number above 0 and below 1.
func uniform(x uint64) float64 { return (float64(Mix(x)>>12) + 0.5) / (1 << 52) }
