package daemon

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

// coordinatePause returns the interval between two updates in a cluster of this size.
func coordinatePause(members int) time.Duration {
	return max(coordinateInterval, time.Duration(members)*time.Second/coordinateRate)
}

// coordinates sends this agent's network coordinate to the servers.
type coordinates struct{ d *Daemon }

// send sends the coordinate periodically until ctx is done.
func (p coordinates) send(ctx context.Context) {
	d := p.d
	pause := rand.N(coordinatePause(d.pools.Others() + 1))
	failing := false
	for {
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-d.done:
			return
		case <-ctx.Done():
			return
		}
		err := p.sendOnce(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			d.log.Warn("could not update this node's network coordinate in the catalog; retrying", zap.Error(err))
		}
		failing = err != nil
		pause = coordinatePause(d.pools.Others() + 1)
		pause += rand.N(pause/coordinateJitter + 1)
	}
}

func (p coordinates) sendOnce(ctx context.Context) error {
	at, err := p.d.pools.LAN().Coordinate()
	if err != nil {
		return err
	}
	place := catalog.Coordinate(at)
	_, err = rpc.Call(ctx, p.d.caller, rpc.CoordinateUpdate, &rpc.CoordinateUpdateRequest{
		Target:         rpc.Target{Token: p.d.tokens.Agent()},
		NodeCoordinate: catalog.NodeCoordinate{Node: p.d.settings.Node.Name, Coord: &place},
	})
	return err
}

// now returns this agent's current coordinate, or nil if it is unknown or coordinates are disabled.
func (p coordinates) now() *catalog.Coordinate {
	pool := p.d.pools.LAN()
	if p.d.settings.Gossip.NoCoordinates || pool == nil {
		return nil
	}
	at, err := pool.Coordinate()
	if err != nil {
		return nil // the pool is closing
	}
	place := catalog.Coordinate(at)
	return &place
}
