package server

import (
	"context"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// poolPing pings the requested agents over their connections to this server, and returns their last answers to the leader.
func (s *Server) poolPing(_ context.Context, in *rpc.PingRequest) (*rpc.PingReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if len(in.Nodes) > rpc.MaxPings {
		return nil, fault.Newf(fault.Invalid, "the request pings %d nodes; the maximum is %d", len(in.Nodes), rpc.MaxPings)
	}
	out := new(rpc.PingReply)
	for i, n := range in.Nodes {
		if in.Direct && !s.Store.HasID(n.ID) {
			continue
		}
		if heard, ok := s.deps.Ping(n.Name, n.ID); ok {
			out.Answers = append(out.Answers, rpc.PingAnswer{Node: i, Age: time.Since(heard.At), Synced: heard.Synced})
		}
	}
	return out, nil
}

// MayWriteNode reports whether token has node:write for node.
func (s *Server) MayWriteNode(ctx context.Context, token, node string) bool {
	return s.Authorize(ctx, rpc.Target{Token: token}, acl.Node, node, acl.Write) == nil
}
