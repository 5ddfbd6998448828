package daemon

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// distancesInterval is how often distances are refreshed while DNS uses them. Agents do not
// update their coordinates any faster.
const distancesInterval = 15 * time.Second

// distances caches the estimated round-trip time to each node in the datacenter. The cache is
// refreshed only while DNS uses it.
type distances struct {
	caller rpc.Caller
	place  func() *catalog.Coordinate // returns this agent's coordinate; nil if unknown
	token  func() string              // returns the DNS token
	known  atomic.Pointer[map[string]float64]
	asked  atomic.Bool
	wake   chan struct{}
}

func newDistances(c rpc.Caller, place func() *catalog.Coordinate, token func() string) *distances {
	return &distances{caller: c, place: place, token: token, wake: make(chan struct{}, 1)}
}

// byNode returns a function that looks up a node's round-trip time in seconds by case-folded name.
// It returns nil until the distances have been loaded.
func (n *distances) byNode() func(node string) (float64, bool) {
	if !n.asked.Load() && n.asked.CompareAndSwap(false, true) {
		select {
		case n.wake <- struct{}{}:
		default:
		}
	}
	known := n.known.Load()
	if known == nil {
		return nil
	}
	return func(node string) (float64, bool) { d, ok := (*known)[node]; return d, ok }
}

// learn keeps the distances up to date until ctx is done.
func (n *distances) learn(ctx context.Context) {
	for {
		select {
		case <-n.wake:
		case <-ctx.Done():
			return
		}
		for n.asked.Swap(false) {
			n.learnOnce(ctx)
			select {
			case <-time.After(distancesInterval + rand.N(distancesInterval/8)):
			case <-ctx.Done():
				return
			}
		}
	}
}

// learnOnce fetches all coordinates and recomputes the distances. On error it keeps the old values.
func (n *distances) learnOnce(ctx context.Context) {
	here := n.place()
	if here == nil {
		return
	}
	out, err := rpc.Call(ctx, n.caller, rpc.CoordinateNodes, &rpc.CoordinateNodesRequest{
		ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: n.token()}, Consistency: rpc.Stale},
	})
	if err != nil {
		return
	}
	known := make(map[string]float64, len(out.Coordinates))
	for _, c := range out.Coordinates {
		if d := here.Distance(c.Coord); c.Segment == "" && d <= time.Hour.Seconds() { // +Inf means unknown
			known[catalog.Fold(c.Node)] = d
		}
	}
	n.known.Store(&known)
}
