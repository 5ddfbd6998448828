package store

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/lineage"
	"consul.internal/rpc"
)

const otherID = "bbbbbbbb-1111-1111-1111-111111111111"

// withDeadMember opens a leader whose raft configuration has the unreachable server otherID. The gossip pool has that
// server only after setLevel.
func withDeadMember(t *testing.T) (s *Store, setLevel func(capability.Level)) {
	t.Helper()
	cfg := DefaultConfig()
	cfg.NodeID, cfg.Bootstrap = "aaaaaaaa-1111-1111-1111-111111111111", true
	addr, wire := raft.NewInmemTransport("127.0.0.1:8300")
	wire.Connect(addr, wire)
	var pool atomic.Pointer[[]Candidate]
	pool.Store(new([]Candidate))
	s, err := New(cfg, withStubs(cfg, Deps{
		Logger: zap.NewNop(), Transport: wire, Pool: func() []Candidate { return *pool.Load() }, Peers: newPeer{},
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	if err := errors.Join(s.Open(t.Context()), s.Ready(t.Context())); err != nil {
		t.Fatal(err)
	}
	if err := (Members{s}).AddServer(t.Context(), otherID, "127.0.0.2:8300", false); err != nil {
		t.Fatal(err)
	}
	return s, func(level capability.Level) {
		pool.Store(&[]Candidate{{ID: otherID, Name: "b", Status: "failed", Level: level}})
		s.level.Store(nil)
	}
}

func TestEndedDrainIsNotLoggedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := withDeadMember(t)
		if _, err := s.StartDrain(t.Context(), &catalog.Drain{ID: "x", Zone: "b", Until: time.Now().Add(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		if d, err := s.EndDrain(t.Context(), "x"); d == nil || err != nil {
			t.Errorf("ended %v: %v", d, err)
		}
		last := s.node.Load().LastIndex()
		if d, err := s.EndDrain(t.Context(), "x"); d != nil || err != nil || s.node.Load().LastIndex() != last {
			t.Errorf("ended %v again, or wrote to the log: %v", d, err)
		}
	})
}

// newPeer answers as a server that belongs to no cluster yet.
type newPeer struct{ noPeers }

func (newPeer) Stats(context.Context, string) (*rpc.RaftStatsReply, error) {
	return new(rpc.RaftStatsReply), nil
}

func (newPeer) History(_ context.Context, m lineage.Machine, _ *rpc.RaftHistoryRequest) (*rpc.RaftHistoryReply, error) {
	return &rpc.RaftHistoryReply{Server: lineage.Server{ID: m.ID, Address: m.Address}}, nil
}
