package daemon

import (
	"context"

	"consul.internal/rpc"
)

// peers lets the store call other servers by node ID.
type peers struct{ d *Daemon }

func (p peers) Pledge(ctx context.Context, id string, in *rpc.PledgeRequest) (*rpc.PledgeReply, error) {
	return rpc.Call(ctx, p.d.router.To(id), rpc.RaftPledge, in)
}

func (p peers) Stats(ctx context.Context, id string) (*rpc.RaftStatsReply, error) {
	return rpc.Call(ctx, p.d.router.To(id), rpc.RaftStats, &rpc.RaftStatsRequest{})
}

func (p peers) Sum(ctx context.Context, id string, in *rpc.RaftSumRequest) (*rpc.RaftSumReply, error) {
	return rpc.Call(ctx, p.d.router.To(id), rpc.RaftSum, in)
}
