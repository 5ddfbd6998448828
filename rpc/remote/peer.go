package remote

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// connCredentials makes a call's connection available to connOf. Its handshake only
// tells paced connections from others, because the listener has already completed TLS.
type connCredentials struct {
	credentials.TransportCredentials
}

func (connCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	accepted, err := acceptPacing(c)
	return accepted, connInfo{c}, err
}

func (c connCredentials) Clone() credentials.TransportCredentials { return c }

type connInfo struct{ conn net.Conn }

func (connInfo) AuthType() string { return "listener" }

// connOf returns the connection of an incoming call to a Server.
func connOf(ctx context.Context) net.Conn {
	p, _ := peer.FromContext(ctx)
	return p.AuthInfo.(connInfo).conn
}
