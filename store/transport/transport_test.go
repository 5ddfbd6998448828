package transport

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/store/disklog"
	"consul.internal/test/harness"
)

// fullTransport is a transport whose pipelines always block.
type fullTransport struct{ raft.Transport }

func (fullTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return &fullPipeline{closed: make(chan struct{})}, nil
}

type fullPipeline struct {
	raft.AppendPipeline
	closed chan struct{}
}

func (p *fullPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-p.closed
	return nil, raft.ErrPipelineShutdown
}

func (p *fullPipeline) Close() error { close(p.closed); return nil }

// TestClosePipelines checks that ClosePipelines releases blocked senders, and that no new
// pipeline can be opened.
func TestClosePipelines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := disklog.NewGate(zap.NewNop())
		d := NewGuard(withStubs(Config{Transport: fullTransport{}, Gate: gate}))
		p, err := d.AppendEntriesPipeline("a", "127.0.0.1:8300")
		if err != nil {
			t.Fatal(err)
		}
		sent := make(chan error, 1)
		go func() {
			_, err := p.AppendEntries(&raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{})
			sent <- err
		}()
		synctest.Wait()
		select {
		case err := <-sent:
			t.Fatalf("it had room: %v", err)
		default:
		}
		d.ClosePipelines()
		synctest.Wait()
		if len(sent) == 0 {
			t.Error("the sender is still blocked")
		}
		if err := <-sent; err == nil {
			t.Error("sent")
		}
		if _, err := d.AppendEntriesPipeline("a", "127.0.0.1:8300"); err == nil {
			t.Error("a pipeline after the end")
		}
	})
}

// withStubs fills the dependencies that a test has left out.
func withStubs(d Config) Config {
	return *harness.Fill(&d, &Config{
		Address:   func(raft.ServerID) (string, bool) { return "", false },
		Elections: follower{},
		Histories: oneHistory{},
		Outdated:  func() bool { return false },
	})
}

// oneHistory admits every sender. The tests send nothing that its other methods would have to judge.
type oneHistory struct{ Histories }

func (oneHistory) CheckSender(raft.RPCHeader) error { return nil }

func (oneHistory) CheckHeartbeat(*raft.AppendEntriesRequest) error { return nil }
