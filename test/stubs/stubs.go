// Package stubs fills the dependencies that a test has left out, for components that the tests of several packages build.
package stubs

import (
	"context"
	"net"
	"time"

	"go.uber.org/zap"

	"consul.internal/federation"
	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/changefeed"
	"consul.internal/model/lineage"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/rpc/wire"
	"consul.internal/server/leader"
	"consul.internal/store"
	"consul.internal/test/harness"
	"consul.internal/view"
)

// Wire completes d for a port that belongs to no cluster.
func Wire(d wire.Deps) wire.Deps {
	return *harness.Fill(&d, &wire.Deps{
		Logger: zap.NewNop(), ClusterID: func() string { return "" }, Home: func() string { return "" }, Replaced: func(string) {},
	})
}

// Router completes d for an agent that reaches no server and follows no datacenter.
func Router(d federation.Deps) federation.Deps {
	dial := func(context.Context, federation.Server) (net.Conn, error) { return nil, errAlone }
	return *harness.Fill(&d, &federation.Deps{
		Dial:         dial,
		DialNames:    dial,
		Contract:     rpc.All(),
		Pong:         func() push.Pong { return push.Pong{} },
		Followed:     func(string) rpc.Caller { return nil },
		FollowedFeed: func(string) *view.Feed { return nil },
		ClusterSize:  func() int { return 1 },
	})
}

// Reconciler completes r for a leader whose probes and pings get no answer.
func Reconciler(r *leader.Reconciler) *leader.Reconciler {
	return harness.Fill(r, &leader.Reconciler{
		Reachable:      func(context.Context, leader.Member) bool { return false },
		Unresponsive:   func(context.Context, string) bool { return false },
		Unsynced:       func(context.Context, string) bool { return false },
		Stays:          func(context.Context, string) bool { return false },
		AskToSync:      func(string) {},
		Silent:         func(time.Duration) []string { return nil },
		Servers:        func() map[string]rpc.Caller { return nil },
		Cluster:        noRaft{},
		CheckDeparture: func(string) {},
		RestoredNodes:  new(leader.RestoredNodes),
		Restored:       func() uint64 { return 0 },
		ClusterID:      func() string { return "" },
	})
}

type noRaft struct{}

func (noRaft) AddServer(context.Context, string, string, bool) error     { return nil }
func (noRaft) RemoveServer(context.Context, string) error                { return nil }
func (noRaft) ServerIDs() []string                                       { return nil }
func (noRaft) Answers(context.Context, string) bool                      { return false }
func (noRaft) RemoveSilent(context.Context, string, time.Duration) error { return nil }
func (noRaft) RemoveForeign(context.Context, string) error               { return nil }

// Store completes d, which has a logger and a transport, for a single server.
func Store(cfg store.Config, d store.Deps) store.Deps {
	self := store.Candidate{ID: cfg.NodeID, Address: string(d.Transport.LocalAddr()), Status: "alive", Level: capability.Latest}
	return *harness.Fill(&d, &store.Deps{
		Feed:       func(changefeed.Batch) {},
		Address:    func(store.ServerID) (string, bool) { return "", false },
		Pool:       func() []store.Candidate { return []store.Candidate{self} },
		Outsiders:  func(context.Context) []store.Candidate { return nil },
		Peers:      noPeers{},
		MemberName: func(string) string { return "" },
		Demote:     func(context.Context, *rpc.RaftDemoteRequest) (*rpc.RaftDemoteReply, error) { return nil, errAlone },
		Forget:     func(store.Candidate) {},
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
