// Package socket reaches the socket below the layers of a connection.
package socket

import "net"

// DiscardUnsent makes the closing of c drop what it has not sent, and reset the connection. It does nothing if c has no TCP socket of
// its own, as a stream of a link has not.
func DiscardUnsent(c net.Conn) {
	for {
		layer, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		c = layer.NetConn()
	}
	if tcp, ok := c.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(0) // fails only if the socket is closed
	}
}
