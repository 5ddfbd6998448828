package remote

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"consul.internal/internal/socket"
)

// monitoredConn is a connection that records whether it has received data.
type monitoredConn struct {
	net.Conn
	heard atomic.Bool
}

func (l *monitoredConn) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b)
	if n > 0 {
		l.heard.Store(true)
	}
	return n, err
}

// abandon closes the connection, and discards what it has not sent. After a normal close, the kernel would keep sending the
// requests of the failed calls. Those requests could arrive a minute later, and overwrite what their callers have written since.
func (l *monitoredConn) abandon() {
	socket.DiscardUnsent(l.Conn)
	_ = l.Close() // the error does not matter
}

// begin registers an in-flight call, starts the liveness checks and returns the gRPC channel for the call. It must be paired with
// end. If doubt is set, this connection must prove itself: until it receives data, traffic on other connections
// (ConnConfig.LastHeard) does not replace a ping.
func (c *Conn) begin(doubt bool) *grpc.ClientConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.beginLocked(doubt)
}

func (c *Conn) beginLocked(doubt bool) *grpc.ClientConn {
	c.calls++
	if doubt {
		c.fresh, c.proven = true, time.Time{}
	}
	if c.timer == nil && !c.closed {
		c.missed = 0
		if c.current != nil {
			c.current.heard.Store(false)
		}
		c.scheduleCheck(pingInterval)
	}
	return c.channel
}

func (c *Conn) end() {
	c.mu.Lock()
	c.calls--
	c.used = time.Now()
	last := c.calls == 0 && c.retired
	c.mu.Unlock()
	if last {
		c.abort()
	}
}

// scheduleCheck arranges for checkLiveness to run after d. c.mu must be held.
func (c *Conn) scheduleCheck(d time.Duration) {
	c.wg.Add(1)
	c.timer = time.AfterFunc(d, c.checkLiveness)
}

// heardElsewhere reports whether the ping can be skipped because the server has recently sent data on another connection. c.mu must
// be held.
func (c *Conn) heardElsewhere(now time.Time) bool {
	return c.cfg.LastHeard != nil && c.missed == 0 && now.Sub(c.proven) < quietFor && now.Sub(c.cfg.LastHeard()) <= pingInterval
}

// checkLiveness pings a server that has sent nothing in the last interval. After
// pingMisses such intervals it closes the connection, so that all calls fail and the
// next one connects again. Without open calls there are no checks.
func (c *Conn) checkLiveness() {
	defer c.wg.Done()
	start := time.Now()
	c.mu.Lock()
	if c.calls == 0 || c.closed {
		c.timer = nil
		c.mu.Unlock()
		return
	}
	l, dead := c.current, false
	silent := l != nil && !l.heard.Swap(false)
	if !silent && !c.fresh {
		c.proven = start
	}
	c.fresh = false
	silent = silent && !c.heardElsewhere(start)
	if silent {
		c.missed++
		dead = c.missed >= pingMisses+int(c.cfg.Trip.Slack()/pingInterval)
	} else {
		c.missed = 0
	}
	c.mu.Unlock()
	switch {
	case dead:
		l.abandon()
	case silent:
		ctx, cancel := context.WithTimeout(c.life, pingInterval)
		_ = c.Ping(ctx) // only the received data matters
		cancel()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		c.timer = nil
		return
	}
	c.scheduleCheck(max(pingInterval-time.Since(start), 0))
}
