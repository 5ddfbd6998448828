package server

import (
	"context"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
)

func (s *Server) catalogHeartbeat(ctx context.Context, in *rpc.HeartbeatRequest) (*rpc.Empty, error) {
	if in.Node == "" {
		return nil, backend.Required("node")
	}
	if err := s.requireLeader(ctx, in.Target); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, in.Target, acl.Node, authz.CanonicalNode(s.Store.State(), in.Node), acl.Write); err != nil {
		return nil, err
	}
	if n, ok := s.Store.State().Node(in.Node); ok && backend.HasMeta(n.Meta, in.Meta) {
		s.deps.Heartbeat(in.Node, in.Outdated)
	}
	return new(rpc.Empty), nil
}
