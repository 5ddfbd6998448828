package remote

import (
	"io"
	"net"

	"consul.internal/rpc/pace"
)

// pacedMark is the first byte of a connection that continues as a pace.Conn. HTTP/2 begins with "P".
const pacedMark = 0xc5

// offerPacing begins a paced connection. It closes raw after an error.
func (c *Conn) offerPacing(raw net.Conn) (net.Conn, error) {
	if _, err := raw.Write([]byte{pacedMark}); err != nil {
		_ = raw.Close() // the first error is the one to report
		return nil, err
	}
	paced := pace.NewConn(raw)
	c.paced.Store(paced)
	return paced, nil
}

// acceptPacing reads the first byte of an accepted connection, and returns the connection for HTTP/2.
func acceptPacing(c net.Conn) (net.Conn, error) {
	first := make([]byte, 1)
	if _, err := io.ReadFull(c, first); err != nil {
		return nil, err
	}
	if first[0] == pacedMark {
		return pace.NewConn(c), nil
	}
	return &prefixedConn{c, first}, nil
}

// prefixedConn is a connection whose first bytes have been read already.
type prefixedConn struct {
	net.Conn
	prefix []byte
}

func (c *prefixedConn) Read(p []byte) (int, error) {
	if len(c.prefix) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.prefix)
	c.prefix = c.prefix[n:]
	return n, nil
}
