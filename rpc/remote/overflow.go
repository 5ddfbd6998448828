package remote

import (
	"consul.internal/internal/fault"
	"google.golang.org/grpc"
)

// A call that finds all streams of its connection in use would wait for one, and so would the ping that keeps the connection open.
// A Conn therefore stops short of maxStreams, and opens a further connection for the other calls. Blocking queries move there first.
// A large reply is fetched by a plain read, so the large transfers to one server stay on one connection and share its pacing.
const (
	maxCalls    = 4000
	maxBlocking = 3500
	// maxConnections allows 224,000 blocking queries at one server, and is below the default of limits.rpc_max_conns_per_client.
	maxConnections = 64
)

// reserve begins a call on the first connection that has fewer than limit calls. The caller must call end on the returned Conn.
func (c *Conn) reserve(limit int) (*Conn, *grpc.ClientConn, error) {
	for n := 1; ; n++ {
		c.mu.Lock()
		if c.calls < limit || c.closed {
			defer c.mu.Unlock()
			return c, c.beginLocked(true), nil
		}
		err := c.addOverflow(n)
		next := c.overflow
		c.mu.Unlock()
		if err != nil {
			return nil, nil, err
		}
		c = next
	}
}

// addOverflow makes sure that the n-th connection has a successor. c.mu must be held.
func (c *Conn) addOverflow(n int) (err error) {
	if c.overflow != nil {
		return nil
	}
	if n == maxConnections {
		return fault.Newf(fault.Overloaded, "this agent has reached its limit of %d open blocking queries at server %s: use ?stale, or add servers",
			maxConnections*maxBlocking, c.cfg.Addr)
	}
	if c.overflow, err = NewConn(c.cfg); err == nil {
		c.overflow.sender, c.overflow.retired = c.sender, c.retired
	}
	return err
}

// each calls f for c and for the Conns that take its overflow.
func (c *Conn) each(f func(*Conn)) {
	for c != nil {
		f(c) // first, because a closed Conn gets no successor
		c.mu.Lock()
		next := c.overflow
		c.mu.Unlock()
		c = next
	}
}
