package distances

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// coordinateSource is an rpc.Caller that returns the coordinates of some nodes.
type coordinateSource struct {
	asked atomic.Int64
	gone  atomic.Bool
}

func at(x float64) *catalog.Coordinate {
	return &catalog.Coordinate{Vec: []float64{x, 0, 0, 0, 0, 0, 0, 0}}
}

func (g *coordinateSource) Call(_ context.Context, _ string, _, out any) error {
	g.asked.Add(1)
	if g.gone.Load() {
		return fault.Newf(fault.NoLeader, "No cluster leader")
	}
	out.(*rpc.CoordinatesReply).Coordinates = []*catalog.NodeCoordinate{
		{Node: "N1", Coord: at(0.3)}, {Node: "n2", Coord: at(0.1)},
		{Node: "odd", Coord: &catalog.Coordinate{Vec: []float64{1}}}, {Node: "n3", Segment: "s", Coord: at(0)},
	}
	return nil
}

// TestDistances checks that distances are read from the servers only while they are used,
// and that the last known ones remain without servers.
func TestDistances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller := &coordinateSource{}
		n := New(caller, func() *catalog.Coordinate { return at(0) }, func() string { return "dns" })
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); n.Run(ctx) }()
		defer func() { cancel(); <-done }()
		time.Sleep(time.Hour)
		if caller.asked.Load() != 0 {
			t.Error("distances are read before their first use")
		}
		if n.ByNode() != nil {
			t.Error("there are distances before the first read")
		}
		synctest.Wait()
		check := func(when string) {
			t.Helper()
			near := n.ByNode()
			if near == nil {
				t.Fatalf("%s: no distances", when)
			}
			for node, want := range map[string]float64{"n1": 0.3, "n2": 0.1} {
				if d, ok := near(node); !ok || d != want {
					t.Errorf("%s: the distance of %s is %v, %v", when, node, d, ok)
				}
			}
			for _, node := range []string{"odd", "n3", "n9"} {
				if d, ok := near(node); ok {
					t.Errorf("%s: %s has the distance %v, want none", when, node, d)
				}
			}
		}
		check("at first")
		caller.gone.Store(true)
		for range 10 {
			time.Sleep(time.Minute)
			check("without servers")
		}
		synctest.Wait()
		if n := caller.asked.Load(); n < 8 || n > 21 {
			t.Errorf("%d reads in ten minutes", n)
		}
		time.Sleep(time.Minute)
		before := caller.asked.Load()
		time.Sleep(time.Hour)
		if now := caller.asked.Load(); now != before {
			t.Errorf("%d reads after the last use", now-before)
		}
	})
}
