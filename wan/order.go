package wan

import (
	"cmp"
	"slices"
	"time"
)

// Estimates of the round trip wander by some milliseconds, and differ between servers. Datacenters that are about equally far would thus
// change places every few seconds, and each server would fail over to another one (R4). Hysteresis in each server would make their
// disagreement permanent. So the leader alone applies it, in Reorder, and all servers sort by its result, in InOrder.

// clearlyNearer reports whether a difference of two estimates is more than their noise.
func clearlyNearer(a, b time.Duration) bool { return a+5*time.Millisecond+a/10 < b }

// Reorder returns the remote datacenters whose distance has ever been estimated, nearest first. A datacenter keeps its place in the
// former order unless it is clearly nearer than one before it. present is the result of Pool.Datacenters.
func Reorder(former []string, present []Datacenter) (order []string) {
	rtt := map[string]time.Duration{}
	for _, d := range present[1:] {
		if d.RTT > 0 {
			rtt[d.Name] = d.RTT
		}
	}
	insert := func(name string, nearer func(a, b time.Duration) bool) {
		at := slices.IndexFunc(order, func(other string) bool { return rtt[name] > 0 && rtt[other] > 0 && nearer(rtt[name], rtt[other]) })
		if at < 0 {
			at = len(order)
		}
		order = slices.Insert(order, at, name)
	}
	// A new leader may lack estimates for a while, so a datacenter without one stays, unless many such have gathered.
	const maxUnknown = 1024
	for _, name := range former {
		if rtt[name] > 0 || len(former) <= len(rtt)+maxUnknown {
			insert(name, clearlyNearer)
		}
	}
	for _, d := range present[1:] {
		if d.RTT > 0 && !slices.Contains(former, d.Name) {
			insert(d.Name, cmp.Less)
		}
	}
	return order
}

// InOrder sorts the result of Pool.DatacenterNames by that of Reorder. Datacenters that the order lacks come last, as they were.
func InOrder(names, order []string) []string {
	place := make(map[string]int, len(order))
	for i, name := range order {
		place[name] = i - len(order) // below the 0 of the others
	}
	slices.SortStableFunc(names[1:], func(a, b string) int { return place[a] - place[b] })
	return names
}
