// Package socket reaches the socket below the layers of a connection.
package socket

import "net"

// DiscardUnsent makes the closing of c drop what it has not sent, and reset the connection. It does nothing if c has no TCP socket of
// its own, as a stream of a link has not, or if c is nil.
func DiscardUnsent(c net.Conn) { setLinger(c, 0) }

// KeepUnsent undoes DiscardUnsent.
func KeepUnsent(c net.Conn) { setLinger(c, -1) }

func setLinger(c net.Conn, seconds int) {
	for {
		layer, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		c = layer.NetConn()
	}
	if tcp, ok := c.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(seconds) // fails only if the socket is closed
	}
}
