package server

import (
	"context"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// forwardWrite sends a write that only the primary datacenter performs there. The request has the primary as its target already,
// and again says that it was forwarded before. Every such write takes this way, because the primary knows nothing of the tokens
// that are blocked here.
func forwardWrite[In, Out any](ctx context.Context, s *Server, t rpc.Target, again bool, m rpc.Method[In, Out], in *In) (*Out, error) {
	switch {
	case again:
		return nil, fault.Newf(fault.Invalid, "ACLs, config entries and DNS zones of datacenter %q are stored in %q: set the same "+
			"primary_datacenter on all servers; after a promotion, repeat the write or see \"consul federation status\"", s.cfg.Datacenter, s.primary())
	case s.deps.Remote == nil:
		return nil, fault.Newf(fault.NoRoute, "No path to datacenter")
	}
	if err := s.RefuseBlocked(ctx, t.Token); err != nil {
		return nil, err
	}
	return rpc.Call(ctx, s.deps.Remote, m, in)
}
