package mtu

import (
	"slices"
	"sync"
)

const (
	// minSize is the packet size that every path must carry (RFC 791). maxSize is the size of the largest jumbo frame.
	minSize = 576
	maxSize = 9216
	// ethernet is the size that most paths carry.
	ethernet = 1500
	// steps is the factor by which each round of probes narrows the range of sizes. Three rounds find an MTU below ethernet.
	steps = 10
)

// prober sends one probe; see Dialer.probe.
type prober func(size int) outcome

// all sends a probe of each size at the same time.
func (p prober) all(sizes ...int) []outcome {
	out := make([]outcome, len(sizes))
	var wg sync.WaitGroup
	for i, size := range sizes {
		wg.Go(func() { out[i] = p(size) })
	}
	wg.Wait()
	return out
}

// measure returns the size of the largest packet that passes, or 0 if the path needs no limit. It returns known, the previous
// result, if the probes are inconclusive. That happens in an outage, with a frozen server, or on a path that loses packets of any
// size.
func (p prober) measure(known int) int {
	switch p(0) {
	case passed:
		return 0
	case unconnected:
		return known
	}
	if known != 0 && p(known) != stalled {
		return known
	}
	first := p.all(minSize, ethernet, 0)
	if first[2] != stalled { // the server was frozen or the path was full, and a search would fill it again
		return known
	}
	passes, stalls := minSize, ethernet
	if first[1] == passed {
		passes, stalls = ethernet, maxSize+1
	} else if first[0] != passed {
		return known
	}
	for stalls-passes > 1 {
		var sizes []int
		step := (stalls - passes + steps - 1) / steps
		for size := passes + step; size < stalls; size += step {
			sizes = append(sizes, size)
		}
		for i, result := range p.all(sizes...) {
			if result == passed { // if a smaller probe stalled, that was random packet loss
				passes = sizes[i]
			}
		}
		stalls = min(stalls, passes+step)
	}
	// The server may have frozen or recovered during the search. Confirm the result with simultaneous probes: this size must pass
	// while larger packets stall.
	last := p.all(passes, passes, passes+1, passes+1, passes+1, passes+1, 0, 0, 0)
	if !slices.Contains(last[:2], passed) || slices.ContainsFunc(last[2:], func(o outcome) bool { return o != stalled }) {
		return known
	}
	return passes
}
