package store

import (
	"context"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/changefeed"
	"consul.internal/model/lineage"
	"consul.internal/rpc"
	"consul.internal/test/harness"
)

// withStubs is stubs.Store, which this package cannot import.
func withStubs(cfg Config, d Deps) Deps {
	self := Candidate{ID: cfg.NodeID, Address: string(d.Transport.LocalAddr()), Status: "alive", Level: capability.Latest}
	return *harness.Fill(&d, &Deps{
		Feed:       func(changefeed.Batch) {},
		Address:    func(ServerID) (string, bool) { return "", false },
		Pool:       func() []Candidate { return []Candidate{self} },
		Peers:      noPeers{},
		MemberName: func(string) string { return "" },
		Outsiders:  func(context.Context) []Candidate { return nil },
		Demote:     func(context.Context, *rpc.RaftDemoteRequest) (*rpc.RaftDemoteReply, error) { return nil, errAlone },
		Forget:     func(Candidate) {},
	})
}

var errAlone = fault.Newf(fault.Unavailable, "this test has no other server")

type noPeers struct{}

func (noPeers) Pledge(context.Context, string, *rpc.PledgeRequest) (*rpc.PledgeReply, error) {
	return nil, errAlone
}

func (noPeers) Stats(context.Context, string) (*rpc.RaftStatsReply, error) { return nil, errAlone }

func (noPeers) History(context.Context, lineage.Machine, *rpc.RaftHistoryRequest) (*rpc.RaftHistoryReply, error) {
	return nil, errAlone
}

func (noPeers) Sum(context.Context, string, *rpc.RaftSumRequest) (*rpc.RaftSumReply, error) {
	return nil, errAlone
}
