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

	"consul.internal/internal/version"
	"consul.internal/model/capability"
	"consul.internal/model/catalog"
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

func TestLevelOfServerOutsideThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, setLevel := withDeadMember(t)
		for _, tt := range []struct {
			node, id, version string
			want              bool
		}{
			{"c", "cccccccc-1111-1111-1111-111111111111", version.Version, false},
			{"b", otherID, "1.21.0-dev", false},
			{"b", otherID, "1.21.0+0.3.0", true},
			{"b", otherID, version.Version, true},
		} {
			if _, err := s.Register(t.Context(), &catalog.Registration{
				Node:    &catalog.Node{ID: tt.id, Name: tt.node, Address: "127.0.0.2"},
				Service: &catalog.Service{ID: "consul", Name: "consul", Meta: map[string]string{"version": tt.version}},
			}); err != nil {
				t.Fatal(err)
			}
			if err := s.RequireLevel(capability.Steering); (err == nil) != tt.want {
				t.Errorf("%+v: RequireLevel = %v, want success: %t", tt, err, tt.want)
			}
			if tt.version != version.Version && s.RequireLevel(capability.Continuity) == nil {
				t.Errorf("%+v has the level of release 0.4.0", tt)
			}
		}
		if err := s.RequireLevel(capability.Latest); err != nil {
			t.Errorf("this release does not have its own level: %v", err)
		}
		setLevel(capability.Mesh)
		if s.RequireLevel(capability.Steering) == nil {
			t.Error("the catalog overrules the gossip pool")
		}
	})
}

func TestDrainEndsBesideOldServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, setLevel := withDeadMember(t)
		if _, err := s.StartDrain(t.Context(), &catalog.Drain{ID: "x", Zone: "b", Until: time.Now().Add(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		setLevel(capability.Mesh)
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
