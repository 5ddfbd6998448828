package gossip

import (
	"errors"
	"net"
	"os"
	"time"
)

// joinStream is the connection of a join. It gives up early on a frozen peer, whose kernel still accepts the connection. serf runs one
// join at a time, so such a peer would block all other joins for the stream timeout.
type joinStream struct {
	net.Conn
	patience time.Duration // how long a peer may be silent before it must answer a ping
	deadline time.Time     // the end of the stream timeout
	pings    func() bool   // reports whether the peer answers a ping
	started  bool          // Read was called
}

func (c *joinStream) Read(b []byte) (int, error) {
	if c.started {
		return c.Conn.Read(b)
	}
	c.started = true
	// Setting a deadline fails only if the connection is closed, which Read will report.
	_ = c.SetReadDeadline(time.Now().Add(c.patience))
	n, err := c.Conn.Read(b)
	_ = c.SetReadDeadline(c.deadline)
	if n == 0 && errors.Is(err, os.ErrDeadlineExceeded) && c.pings() {
		return c.Conn.Read(b)
	}
	return n, err
}
