package gossip

import (
	"context"
	"net"
)

// systemNetwork implements Network with real sockets.
type systemNetwork struct {
	dial func(ctx context.Context, addr string) (net.Conn, error) // optional
}

// SystemNetwork returns a Network that uses real sockets, and opens outgoing TCP connections with dial.
func SystemNetwork(dial func(ctx context.Context, addr string) (net.Conn, error)) Network {
	return systemNetwork{dial}
}

// receiveBuffer is the UDP socket buffer size, enough to hold the packets that arrive while the
// process is descheduled.
const receiveBuffer = 2 << 20

func (systemNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	var lc net.ListenConfig
	return lc.Listen(ctx, "tcp", addr)
}

func (systemNetwork) ListenPacket(ctx context.Context, addr string) (net.PacketConn, error) {
	var lc net.ListenConfig
	c, err := lc.ListenPacket(ctx, "udp", addr)
	if err != nil {
		return nil, err
	}
	if u, ok := c.(*net.UDPConn); ok {
		for size := receiveBuffer; size > 0 && u.SetReadBuffer(size) != nil; size /= 2 {
		}
	}
	return c, nil
}

func (n systemNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.dial != nil {
		return n.dial(ctx, addr)
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}
