package transport

import (
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/store/disklog"
)

// pipeline is a raft.AppendPipeline that sends nothing while the disk accepts no writes, because even an empty message tells a
// follower that its leader is alive.
type pipeline struct {
	raft.AppendPipeline
	guard *Guard
	pace  pace

	// sending orders raft's messages and those of AnnounceCommit. Its holder waits for the network, so a mutex would stop fake time.
	sending chan struct{}
	empty   raft.AppendEntriesRequest // the message without entries that would follow the last one
}

func (p *pipeline) AppendEntries(in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	in = p.guard.withoutStaleCommit(in)
	p.pace.hold(in, &p.guard.logEnd, p.guard.closed)
	p.sending <- struct{}{}
	defer p.release()
	return p.send(in, out)
}

func (p *pipeline) release() { <-p.sending }

// send passes a message to the follower. The caller holds p.sending.
func (p *pipeline) send(in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.guard.cfg.Gate.IsShut() {
		return nil, disklog.ErrGateShut
	}
	stalled := time.AfterFunc(pipelineStall, func() { _ = p.AppendPipeline.Close() }) // Close never fails
	defer stalled.Stop()
	future, err := p.AppendPipeline.AppendEntries(in, out)
	if p.empty = *in; err != nil {
		p.empty = raft.AppendEntriesRequest{}
	} else if n := len(in.Entries); n > 0 {
		p.empty.Entries, p.empty.PrevLogEntry, p.empty.PrevLogTerm = nil, in.Entries[n-1].Index, in.Entries[n-1].Term
	}
	return future, err
}

// AnnounceCommit sends the commit index to the followers at once, and does not wait for them. raft would send the same message after its
// commit timeout. committed returns this leader's term and commit index, or zeros if the server no longer leads.
func (d *Guard) AnnounceCommit(committed func() (term, index uint64)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for p := range d.pipelines {
		announce := func() {
			defer p.release()
			p.announce(committed())
		}
		select {
		case p.sending <- struct{}{}:
			if !d.cfg.Run(announce) {
				p.release()
			}
		default: // a busy follower gets raft's own message
		}
	}
}

// announce sends a commit index, if it is new and the follower has been sent all entries up to it. The caller holds p.sending.
func (p *pipeline) announce(term, index uint64) {
	in := p.empty
	if in.Term != term || index <= in.LeaderCommitIndex || index > in.PrevLogEntry || p.guard.cfg.Outdated() {
		return
	}
	in.LeaderCommitIndex = index
	if _, err := p.send(&in, new(raft.AppendEntriesResponse)); err == nil { // raft's next message meets the same error
		p.pace.committed.Store(index)
	}
}

func (p *pipeline) Close() error {
	p.guard.mu.Lock()
	delete(p.guard.pipelines, p)
	p.guard.mu.Unlock()
	return p.AppendPipeline.Close()
}
