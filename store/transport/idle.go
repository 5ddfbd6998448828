package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// raft sends each follower an empty message every few milliseconds, because only such a message tells the
// follower that the last entry is committed. It has no setting to stop once the follower knows. A pipeline
// therefore holds a repeated message back, and raft's sending goroutine with it, until the log grows.
const (
	// IdleInterval is the longest hold. Two of them fit into raft's timeouts, so that a stall of the heartbeats'
	// connection causes no election. It is also the highest age of an idle follower's state.
	IdleInterval = 300 * time.Millisecond
	// Series is how many messages in a row a follower needs after a pause, to be sure that they are not old
	// ones which TCP has kept. It exceeds what a pipeline and the idle connections can have in flight.
	Series = 8
	// SeriesGap is the pause after which a follower restarts that count.
	SeriesGap = time.Second
)

// logEnd is the index of the last entry that raft has begun to store. The zero value is ready for use.
type logEnd struct {
	mu    sync.Mutex
	index uint64
	moved chan struct{} // closed by the next set; nil if nothing waits
}

func (e *logEnd) set(index uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.index = index
	if e.moved != nil {
		close(e.moved)
		e.moved = nil
	}
}

// after returns a channel that is closed when the log changes, or nil if it does not end at index.
func (e *logEnd) after(index uint64) <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.index != index {
		return nil
	}
	if e.moved == nil {
		e.moved = make(chan struct{})
	}
	return e.moved
}

// watchedLog reports the end of a log before the disk has it, so that no write waits for a held message.
type watchedLog struct {
	raft.LogStore
	end *logEnd
}

// Watch wraps the log that raft is given. Without it, no message is held.
func (d *Guard) Watch(log raft.LogStore) raft.LogStore { return watchedLog{log, &d.logEnd} }

func (l watchedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l watchedLog) StoreLogs(entries []*raft.Log) error {
	if len(entries) > 0 {
		l.end.set(entries[len(entries)-1].Index)
	}
	return l.LogStore.StoreLogs(entries)
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l watchedLog) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// pace is what one pipeline has sent. Only raft's sending goroutine uses it.
type pace struct {
	committed uint64    // the commit index of the last message
	sent      time.Time // when it was handed to the pipeline
	series    int       // number of messages since the pipeline was last slow
}

// hold waits before a message that tells the follower nothing new.
func (p *pace) hold(in *raft.AppendEntriesRequest, end *logEnd, closed <-chan struct{}) {
	if time.Since(p.sent) > SeriesGap/4 || in.LeaderCommitIndex == 0 { // the follower may have seen a pause
		p.series = 0
	}
	repeated := len(in.Entries) == 0 && in.LeaderCommitIndex == in.PrevLogEntry && in.LeaderCommitIndex == p.committed
	if repeated && p.series > 2*Series {
		if moved := end.after(in.PrevLogEntry); moved != nil {
			select {
			case <-moved:
			case <-closed:
			case <-time.After(IdleInterval - time.Since(p.sent)):
			}
		}
	}
	p.committed, p.sent, p.series = in.LeaderCommitIndex, time.Now(), p.series+1
}
