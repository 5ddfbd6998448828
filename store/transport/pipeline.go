package transport

import (
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/store/disklog"
)

const (
	// pipelineStall is how long a message may wait for room in a pipeline before that is closed;
	// raft then continues with single calls. After a rejection raft stops reading the answers, so a
	// full pipeline would block the replication to that follower forever.
	pipelineStall = 2 * time.Second
	// repeatPause is the least time before a message without news is sent. raft creates one after
	// each commit timeout, more than a hundred a second.
	repeatPause = 50 * time.Millisecond
)

// pipeline sends the log to one follower. It sends nothing while the gate is shut, because even an
// empty message tells a follower that its leader is alive.
type pipeline struct {
	raft.AppendPipeline
	guard *Guard

	commit uint64    // commit index of the last message
	sent   time.Time // of the last message
}

// AppendEntries implements raft.AppendPipeline. It returns no future for a message that it
// omits; raft only uses those from Consumer.
func (p *pipeline) AppendEntries(in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.guard.cfg.Gate.IsShut() {
		return nil, disklog.ErrGateShut
	}
	if len(in.Entries) == 0 && in.LeaderCommitIndex == p.commit && time.Since(p.sent) < repeatPause {
		return nil, nil
	}
	p.commit, p.sent = in.LeaderCommitIndex, time.Now()
	stalled := time.AfterFunc(pipelineStall, func() { _ = p.AppendPipeline.Close() }) // has no errors
	defer stalled.Stop()
	return p.AppendPipeline.AppendEntries(in, out)
}

func (p *pipeline) Close() error {
	p.guard.mu.Lock()
	delete(p.guard.pipelines, p)
	p.guard.mu.Unlock()
	return p.AppendPipeline.Close()
}
