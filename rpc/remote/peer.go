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
	codec grpcCodec
}

func (c connCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	info := connInfo{conn: raw}
	accepted, err := acceptPacing(raw)
	if _, paced := accepted.(*pace.Conn); paced {
		info.sender = newPacedSender(c.codec)
	}
	return accepted, info, err
}

func (c connCredentials) Clone() credentials.TransportCredentials { return c }

type connInfo struct {
	conn   net.Conn
	sender *pacedSender // nil unless the connection is paced
}

func (connInfo) AuthType() string { return "listener" }

// infoOf describes the connection of an incoming call to a Server.
func infoOf(ctx context.Context) connInfo {
	p, _ := peer.FromContext(ctx)
	return p.AuthInfo.(connInfo)
}
