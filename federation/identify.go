package federation

import (
	"context"
	"net"

	"consul.internal/rpc"
	"consul.internal/rpc/remote"
)

// Identify asks sv, a server of the local datacenter, for its raft cluster. The result is nil unless it comes from the server
// with sv.ID. Set listed if sv was passed to SetServers: the call then uses the pooled connection instead of dialing a new one.
func (r *Router) Identify(ctx context.Context, sv Server, listed bool) *rpc.RaftStatsReply {
	caller := r.To(sv.ID)
	if !listed {
		caller = r.Unlisted(sv)
		ctx = remote.WithHop(ctx, remote.MaxHop) // not to be forwarded
	}
	out, err := rpc.Call(ctx, caller, rpc.RaftStats, &rpc.RaftStatsRequest{ID: sv.ID})
	if err != nil || !out.HasID {
		return nil
	}
	return out
}

// At is like To for the server of this datacenter at an address. That need not be the listed address of the ID, if the server was copied.
func (r *Router) At(id, addr string) rpc.Caller {
	if sv, listed := r.ownServers().find(id); listed && sv.Addr == addr {
		return r.To(id)
	}
	return r.Unlisted(Server{ID: id, Addr: addr, Datacenter: r.cfg.Datacenter})
}

// Unlisted returns a Caller for a server that was not passed to SetServers. Each call dials a new connection.
func (r *Router) Unlisted(sv Server) rpc.Caller { return unlistedCaller{r, sv} }

type unlistedCaller struct {
	r  *Router
	sv Server
}

func (u unlistedCaller) Call(ctx context.Context, method string, in, out any) error {
	conn, err := remote.NewConn(remote.ConnConfig{
		Addr: u.sv.Addr, Memory: u.r.deps.Memory, Dial: func(ctx context.Context, _ string) (net.Conn, error) { return u.r.deps.Dial(ctx, u.sv) },
	})
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // the answer is all that matters
	return u.r.deps.Gate.To(u.sv.Datacenter, conn).Call(ctx, method, in, out)
}
