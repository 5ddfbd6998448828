package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// raft sends each follower an empty AppendEntries message every few milliseconds, because that is the only way a follower learns
// that the last entry is committed. raft has no setting to stop once the follower knows. The pipeline therefore delays a repeated
// message until the log grows, which also blocks raft's sending goroutine.
const (
	// IdleInterval is the longest time that a repeated empty message is delayed. Two intervals fit into raft's timeouts, so a
	// stalled heartbeat connection causes no election. IdleInterval is also the maximum age of an idle follower's state.
	IdleInterval = 300 * time.Millisecond
	// Series is the number of consecutive messages that a follower must receive after a pause before it trusts them as recent. The
	// first messages may have been stuck in TCP buffers. Series exceeds the number that a pipeline and the idle connections can
	// have in flight.
	Series = 8
	// SeriesGap is the pause between messages after which a follower restarts counting towards Series.
	SeriesGap = time.Second
)

// logEnd is the index of the last entry that raft has begun to store. The zero value is ready for use.
type logEnd struct {
	mu    sync.Mutex
	index uint64
	moved chan struct{} // closed by the next call of set; nil if there is no waiter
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

// after returns a channel that is closed when the log changes. It returns nil if the log does not end at index.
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

// watchedLog updates logEnd before it writes entries to disk. This releases delayed empty messages early, so that no write waits
// behind them.
type watchedLog struct {
	raft.LogStore
	end *logEnd
}

// Watch wraps raft's log store, so that the Guard sees the log grow. Without the wrapper, repeated empty messages are never
// delayed.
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

// pace tracks what one pipeline has sent, to throttle repeated empty messages. Only raft's sending goroutine calls hold.
type pace struct {
	committed atomic.Uint64 // the commit index of the last message
	sent      time.Time     // when the last message was handed to the pipeline
	series    int           // number of messages since the pipeline was last slow
}

// hold delays a message that tells the follower nothing new, until the log grows or IdleInterval has passed.
func (p *pace) hold(in *raft.AppendEntriesRequest, end *logEnd, closed <-chan struct{}) {
	if time.Since(p.sent) > SeriesGap/4 || in.LeaderCommitIndex == 0 { // the follower may have seen a pause
		p.series = 0
	}
	repeated := len(in.Entries) == 0 && in.LeaderCommitIndex == in.PrevLogEntry && in.LeaderCommitIndex == p.committed.Load()
	if repeated && p.series > 2*Series {
		if moved := end.after(in.PrevLogEntry); moved != nil {
			select {
			case <-moved:
			case <-closed:
			case <-time.After(IdleInterval - time.Since(p.sent)):
			}
		}
	}
	p.committed.Store(in.LeaderCommitIndex)
	p.sent, p.series = time.Now(), p.series+1
}
