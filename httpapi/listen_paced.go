package httpapi

import (
	"context"
	"errors"
	"net"
	"os"

	"consul.internal/internal/cpu"
)

// pacedListener paces what net/http does before a handler runs. Thousands of clients that connect or disconnect at once would
// otherwise fill the run queue with that work.
type pacedListener struct {
	net.Listener
	crowd *cpu.Turnstile
}

func (l pacedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.crowd.Pass(context.Background())
	return &pacedConn{Conn: c, crowd: l.crowd}, nil
}

type pacedConn struct {
	net.Conn
	crowd   *cpu.Turnstile
	arrived bool // the first read has returned; net/http never reads concurrently
}

// NetConn returns the underlying connection.
func (c *pacedConn) NetConn() net.Conn { return c.Conn }

// maxAlert is the length of the longest TLS record with which a client says that it closes.
const maxAlert = 64

// Read passes the turnstile before it reports the first bytes, or the end of the connection. An exceeded deadline is no such end,
// because net/http stops a read that way after each request. Later requests do not pass here, where a write would wait behind reads.
func (c *pacedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	departs := n <= maxAlert && !errors.Is(err, os.ErrDeadlineExceeded)
	if departs || !c.arrived {
		c.arrived = true
		c.crowd.Pass(context.Background())
	}
	return n, err
}
