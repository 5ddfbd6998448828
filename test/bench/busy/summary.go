//go:build linux

package main

import (
	"cmp"
	"slices"
	"time"
)

// summarize combines the samples of all rounds. Percentiles, rates and memory are medians. Counts are sums and the longest
// answer is the maximum, so that a fault in any round shows.
func summarize(rounds []sample) sample {
	total := sample{
		rate:    median(rounds, func(s sample) float64 { return s.rate }),
		peakMiB: median(rounds, func(s sample) float64 { return s.peakMiB }),
		keyRead: median(rounds, func(s sample) time.Duration { return s.keyRead }),
	}
	for _, s := range rounds {
		total.vanished += s.vanished
		total.elections += s.elections
		total.failed += s.failed
		total.firstFailure = cmp.Or(total.firstFailure, s.firstFailure)
	}
	for id := range streamCount {
		for _, s := range rounds {
			total.dns[id] = sum(total.dns[id], s.dns[id])
		}
		total.dns[id].P99 = median(rounds, func(s sample) time.Duration { return s.dns[id].P99 })
	}
	return total
}

// sum adds the counts of tallies, and keeps the longest answer.
func sum(all ...tally) (total tally) {
	for _, t := range all {
		total.Sent += t.Sent
		total.Lost += t.Lost
		total.Wrong += t.Wrong
		total.ServFail += t.ServFail
		total.Late += t.Late
		total.Paused += t.Paused
		total.Stale += t.Stale
		total.Max = max(total.Max, t.Max)
	}
	return total
}

// others returns the sum of the slow streams: TCP, first-time names and the prepared query.
func (t tallies) others() tally { return sum(t[overTCP], t[first], t[prepared]) }

func median[T any, N float64 | time.Duration](all []T, figure func(T) N) N {
	var values []N
	for _, one := range all {
		values = append(values, figure(one))
	}
	slices.Sort(values)
	return (values[len(values)/2] + values[(len(values)-1)/2]) / 2
}
