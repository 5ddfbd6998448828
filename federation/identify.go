package federation

import (
	"context"
	"net"

	"consul.internal/rpc"
	"consul.internal/rpc/remote"
)

// Identify asks a server of this datacenter for its raft cluster. ok is false unless the server with that very ID answers.
// If the server is listed by SetServers, the call uses the router's connection; otherwise it dials one of its own.
func (r *Router) Identify(ctx context.Context, sv Server, listed bool) (clusterID string, ok bool) {
	caller := r.To(sv.ID)
	if !listed {
		conn, err := remote.NewConn(remote.ConnConfig{
			Addr: sv.Addr, Dial: func(ctx context.Context, _ string) (net.Conn, error) { return r.deps.Dial(ctx, sv) },
		})
		if err != nil {
			return "", false
		}
		defer conn.Close() //nolint:errcheck // the answer is all that matters
		caller = conn
		ctx = remote.WithHop(ctx, remote.MaxHop) // not to be forwarded
	}
	out, err := rpc.Call(ctx, caller, rpc.RaftStats, &rpc.RaftStatsRequest{ID: sv.ID})
	if err != nil {
		return "", false
	}
	return out.ClusterID, out.HasID
}
