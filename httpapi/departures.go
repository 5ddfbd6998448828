package httpapi

import (
	"context"
	"errors"
	"net"
	"os"

	"consul.internal/internal/cpu"
)

// pacedListener paces the departure of clients. When thousands of watchers disconnect at once, net/http cancels all their requests
// within milliseconds, and unwinding those would fill the run queue for much longer.
type pacedListener struct {
	net.Listener
	departures *cpu.Turnstile
}

func (l pacedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &pacedConn{c, l.departures}, nil
}

type pacedConn struct {
	net.Conn
	departures *cpu.Turnstile
}

// NetConn returns the underlying connection.
func (c *pacedConn) NetConn() net.Conn { return c.Conn }

// maxAlert is the length of the longest TLS record with which a client says that it closes.
const maxAlert = 64

// Read passes the turnstile before it reports the end of the connection. net/http uses a deadline to stop a read after each request.
func (c *pacedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n <= maxAlert && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.departures.Pass(context.Background())
	}
	return n, err
}
