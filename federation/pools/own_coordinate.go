package pools

import (
	"context"
	"math/rand/v2"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

const (
	// coordinateInterval is how often an agent in a small cluster sends its coordinate.
	coordinateInterval = 15 * time.Second
	// coordinateRate is the target number of coordinate updates per second across a large cluster.
	// Servers can write twice as many.
	coordinateRate = 64
	// coordinateJitter adds a random delay of up to 1/coordinateJitter of the interval, so that
	// agents started together drift apart.
	coordinateJitter = 8
)

// coordinatePause returns the interval between coordinate updates for a cluster with the given number of members.
func coordinatePause(members int) time.Duration {
	return max(coordinateInterval, time.Duration(members)*time.Second/coordinateRate)
}

// SendCoordinate sends this agent's network coordinate to the servers periodically, until ctx is done or stop is closed.
// It must be called after Open.
func (p *Pools) SendCoordinate(ctx context.Context, caller rpc.Caller, token func() string, stop <-chan struct{}) {
	if p.cfg.NoCoordinates {
		return
	}
	pause := rand.N(coordinatePause(p.Others() + 1))
	failing := false
	for {
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-stop:
			return
		case <-ctx.Done():
			return
		}
		err := p.sendCoordinate(ctx, caller, token())
		if err != nil && !failing && ctx.Err() == nil {
			p.log.Warn("could not update this node's network coordinate in the catalog; retrying", zap.Error(err))
		}
		failing = err != nil
		pause = coordinatePause(p.Others() + 1)
		pause += rand.N(pause/coordinateJitter + 1)
	}
}

func (p *Pools) sendCoordinate(ctx context.Context, caller rpc.Caller, token string) error {
	at, err := p.LAN().Coordinate()
	if err != nil {
		return err
	}
	place := catalog.Coordinate(at)
	_, err = rpc.Call(ctx, caller, rpc.CoordinateUpdate, &rpc.CoordinateUpdateRequest{
		Target:         rpc.Target{Token: token},
		NodeCoordinate: catalog.NodeCoordinate{Node: p.self.Name, Coord: &place},
		Drifts:         true,
	})
	return err
}

// Coordinate returns this agent's current coordinate, or nil if it is unknown or coordinates are disabled.
func (p *Pools) Coordinate() *catalog.Coordinate {
	pool := p.LAN()
	if p.cfg.NoCoordinates || pool == nil {
		return nil
	}
	at, err := pool.Coordinate()
	if err != nil {
		return nil // the pool is closing
	}
	place := catalog.Coordinate(at)
	return &place
}
