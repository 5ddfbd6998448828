package steer

import (
	"math"

	"consul.internal/model/catalog"
)

// Balance applies the target's load-balancing algorithm, and returns the index in shares of the instance that gets a connection.
// drawn is the index of an instance that was picked by weight. Balance chooses only within that instance's locality level, so that
// it moves no traffic between levels or between the legs of a split.
//
// source is a hash of the client (see Key). open returns the number of open connections to shares[n], or false if that instance
// must not be used.
func Balance(shares []Share, drawn int, source uint64, open func(n int) (int64, bool)) int {
	picked := shares[drawn]
	if picked.Target.Balance != catalog.LeastConnections && picked.Target.Balance != catalog.SourceHash {
		return drawn
	}
	best, lowest := drawn, math.Inf(1)
	for offset := range shares {
		n := (drawn + offset) % len(shares) // start at drawn, so that it wins ties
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
