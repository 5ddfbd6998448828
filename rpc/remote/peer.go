package remote

import (
	"context"
	"net"

	"consul.internal/rpc/pace"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// connCredentials makes a call's connection available to infoOf. Its handshake only
// tells paced connections from others, because the listener has already completed TLS.
type connCredentials struct {
	credentials.TransportCredentials
}

func (connCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	accepted, err := acceptPacing(c)
	_, paced := accepted.(*pace.Conn)
	return accepted, connInfo{c, paced}, err
}

func (c connCredentials) Clone() credentials.TransportCredentials { return c }

type connInfo struct {
	conn  net.Conn
	paced bool
}

func (connInfo) AuthType() string { return "listener" }

// infoOf describes the connection of an incoming call to a Server.
func infoOf(ctx context.Context) connInfo {
	p, _ := peer.FromContext(ctx)
	return p.AuthInfo.(connInfo)
}
