package transport

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/store/disklog"
)

func TestStalledPipelineIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGuard(withStubs(Config{Gate: disklog.NewGate(zap.NewNop())}))
		p := pipeline{sending: make(chan struct{}, 1), AppendPipeline: &fullPipeline{closed: make(chan struct{})}, guard: g}
		if _, err := p.AppendEntries(new(raft.AppendEntriesRequest), nil); !errors.Is(err, raft.ErrPipelineShutdown) {
			t.Error(err)
		}
	})
}

// heartbeats exposes the handler of heartbeats.
type heartbeats struct {
	raft.Transport
	handle func(raft.RPC)
}

func (h *heartbeats) SetHeartbeatHandler(handle func(raft.RPC)) { h.handle = handle }

func TestHeartbeatToStoppedRaftIsAnswered(t *testing.T) {
	wire, answer := new(heartbeats), make(chan raft.RPCResponse, 1)
	NewGuard(withStubs(Config{Transport: wire, Gate: disklog.NewGate(zap.NewNop())})).SetHeartbeatHandler(func(raft.RPC) {})
	wire.handle(raft.RPC{Command: &raft.AppendEntriesRequest{}, RespChan: answer})
	if len(answer) != 1 || (<-answer).Error == nil {
		t.Error("the leader gets no error")
	}
}

// follower is a server that follows in one term.
type follower struct {
	Elections
	term uint64
}

func (follower) Received(uint64)            {}
func (f follower) Follows(term uint64) bool { return term == f.term }

func TestNewTermGoesThroughMainLoop(t *testing.T) {
	for term, wantDirect := range map[uint64]bool{2: true, 3: false} {
		synctest.Test(t, func(t *testing.T) {
			wire, direct, queued := new(heartbeats), false, false
			g := NewGuard(withStubs(Config{Transport: wire, Gate: disklog.NewGate(zap.NewNop()), Elections: follower{term: 2}}))
			g.SetHeartbeatHandler(func(raft.RPC) { direct = true })
			go wire.handle(raft.RPC{Command: &raft.AppendEntriesRequest{Term: term}, RespChan: make(chan raft.RPCResponse, 1)})
			synctest.Wait()
			select {
			case <-g.Consumer():
				queued = true
			default:
			}
			if direct != wantDirect || queued == wantDirect {
				t.Errorf("term %d: handled beside the main loop: %v, in it: %v", term, direct, queued)
			}
		})
	}
}
