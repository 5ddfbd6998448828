package remote

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/roundtrip"
	"consul.internal/internal/sleep"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// dial opens a connection for gRPC.
func (c *Conn) dial(ctx context.Context, addr string) (net.Conn, error) {
	dial, remote := c.cfg.Dial, c.cfg.Trip != nil
	if remote {
		c.noteDial()
		ctx, dial = c.cfg.Trip.Dialing(ctx), c.dialParallel
	} else if c.dropUnused() {
		return nil, net.ErrClosed
	}
	raw, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	l := &monitoredConn{Conn: raw}
	c.mu.Lock()
	c.current, c.missed = l, 0
	c.mu.Unlock()
	c.paced.Store(nil)
	if remote {
		return c.offerPacing(l) // l is below it, so that the echoes for a large request show that the server is alive
	}
	return l, nil
}

func (c *Conn) noteDial() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dialed = time.Now()
}

var errSlowDial = errors.New("it has not accepted a connection in time")

// awaitConnection waits while the channel connects to a remote server, and gives ctx the slack of the path. It fails if the attempt
// has taken too long for that path. The attempt goes on, because the estimate may be wrong.
func (c *Conn) awaitConnection(ctx context.Context, channel *grpc.ClientConn) error {
	for c.cfg.Trip != nil {
		slack := c.slack()
		deadline.Prolong(ctx, slack)
		state := channel.GetState()
		if state == connectivity.Idle {
			c.noteDial()
			channel.Connect()
		} else if state != connectivity.Connecting {
			break
		}
		c.mu.Lock()
		left := time.Until(c.dialed.Add(connectTimeout + slack))
		c.mu.Unlock()
		if left <= 0 {
			return errSlowDial
		}
		step, cancel := context.WithTimeout(ctx, min(left, redialInterval/2)) // the dial itself may raise the slack
		channel.WaitForStateChange(step, state)
		cancel()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// dialParallel calls Dial, and starts another attempt every redialInterval. The first attempt that connects or fails decides. The
// others end before their TLS handshakes, which could fill a narrow path.
func (c *Conn) dialParallel(ctx context.Context, addr string) (net.Conn, error) {
	var (
		tries sync.WaitGroup
		first sync.Once
		conn  net.Conn
		err   error
	)
	ongoing, decide := context.WithCancel(ctx)
	defer decide()
	for ongoing.Err() == nil {
		tries.Go(func() {
			try, cancel := context.WithCancel(ctx)
			defer cancel()
			spare := context.AfterFunc(ongoing, cancel)
			var won atomic.Bool
			claim := func() {
				first.Do(func() {
					won.Store(spare())
					decide()
				})
			}
			dialed, failed := c.cfg.Dial(roundtrip.OnConnect(try, claim), addr)
			if claim(); won.Load() {
				conn, err = dialed, failed
			} else if failed == nil {
				_ = dialed.Close() // another attempt was faster
			}
		})
		sleep.For(ongoing, redialInterval+c.cfg.Trip.Excess())
	}
	if tries.Wait(); conn == nil && err == nil {
		err = context.Cause(ctx)
	}
	return conn, err
}
