// Package distances estimates round-trip times to nodes, for sorting DNS answers.
package distances

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/notify"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

const (
	// interval is how often distances are refreshed while DNS uses them. Agents do not
	// update their coordinates any faster.
	interval = 15 * time.Second
	// jitter is the longest random delay that is added to the interval.
	jitter = interval / 8
)

// Cache holds the estimated round-trip time to each node in the datacenter. The cache is
// refreshed only while DNS uses it.
type Cache struct {
	caller rpc.Caller
	place  func() *catalog.Coordinate // returns this agent's coordinate; nil if unknown
	token  func() string              // returns the DNS token
	known  atomic.Pointer[map[string]float64]
	asked  atomic.Bool
	wake   chan struct{}
}

// New returns an empty Cache, which Run fills.
func New(c rpc.Caller, place func() *catalog.Coordinate, token func() string) *Cache {
	return &Cache{caller: c, place: place, token: token, wake: make(chan struct{}, 1)}
}

// ByNode returns a function that looks up a node's round-trip time in seconds by case-folded name.
// It returns nil until the distances have been loaded.
func (n *Cache) ByNode() func(node string) (float64, bool) {
	if !n.asked.Load() && n.asked.CompareAndSwap(false, true) {
		notify.Signal(n.wake)
	}
	known := n.known.Load()
	if known == nil {
		return nil
	}
	return func(node string) (float64, bool) { d, ok := (*known)[node]; return d, ok }
}

// Run keeps the distances up to date until ctx is done.
func (n *Cache) Run(ctx context.Context) {
	for {
		select {
		case <-n.wake:
		case <-ctx.Done():
			return
		}
		for n.asked.Swap(false) {
			n.learnOnce(ctx)
			select {
			case <-time.After(interval + rand.N(jitter)):
			case <-ctx.Done():
				return
			}
		}
	}
}

// learnOnce fetches all coordinates and recomputes the distances. On error it keeps the old values.
func (n *Cache) learnOnce(ctx context.Context) {
	here := n.place()
	if here == nil {
		return
	}
	out, err := rpc.Call(cpu.Exempt(ctx), n.caller, rpc.CoordinateNodes, &rpc.CoordinateNodesRequest{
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
