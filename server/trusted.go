package server

import (
	"context"

	"consul.internal/rpc"
	"consul.internal/server/authz"
)

// trustedCaller is an rpc.Caller that bypasses ACL checks.
type trustedCaller struct{ s *Server }

// TrustedCaller returns a Caller that bypasses ACL checks, for the leader's background tasks.
// Never pass it a request that came from the network.
func (s *Server) TrustedCaller() rpc.Caller { return trustedCaller{s} }

func (o trustedCaller) Call(ctx context.Context, name string, in, out any) error {
	return o.s.Call(authz.Trusted(ctx), name, in, out)
}
