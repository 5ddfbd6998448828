package store

import (
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/boottime"
	"consul.internal/store/transport"
)

// progress tracks when a follower last had every entry that its leader had committed. Heartbeats do not show this, because after a
// partition they arrive long before the missing entries. progress uses the leader's other messages, which carry the commit index
// and arrive three times a second even without writes.
//
// After a partition, TCP delivers old messages late, with a different delay on each connection. So after a pause, messages are
// ignored until more have arrived than could have been in flight.
//
// A leader is current as of the last heartbeat that a majority has acknowledged. All times come from Deps.Clock.
type progress struct {
	current atomic.Pointer[time.Time] // the state includes every entry committed before this time; written under mu

	mu    sync.Mutex
	index uint64    // a commit index that has not been applied yet, or 0
	heard time.Time // when the leader announced index

	last   time.Time // when the latest message arrived
	series int       // number of messages since the last pause
}

// UnknownAge is the age of a state that no leader has confirmed since startup.
const UnknownAge = boottime.UnknownAge

// advance moves p.current forward if p.index has been applied. The caller holds p.mu.
func (p *progress) advance(applied uint64) {
	if p.index != 0 && applied >= p.index {
		p.raise(p.heard)
		p.index = 0
	}
}

// raise moves current forward to t. The caller holds p.mu.
func (p *progress) raise(t time.Time) {
	if t.After(p.asOf()) {
		p.current.Store(new(t))
	}
}

// asOf returns current, or the zero time if no leader has confirmed the state.
func (p *progress) asOf() time.Time {
	if t := p.current.Load(); t != nil {
		return *t
	}
	return time.Time{}
}

// noteCommitted records the commit index in a leader's message.
func (s *Store) noteCommitted(term, index uint64) {
	n := s.node.Load()
	if n == nil || term < n.CurrentTerm() || s.forks.stop.isStopped() {
		return
	}
	p := &s.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	now := s.deps.Clock.Now()
	if now.Sub(p.last) > transport.SeriesGap {
		p.series = 0
	}
	p.last, p.series = now, p.series+1
	p.advance(n.AppliedIndex())
	if p.index == 0 && p.series > transport.Series {
		p.index, p.heard = index, now
	}
}

// noteLeading records that this server's state was up to date at time t, because it was the established leader and no other leader
// had been elected.
func (s *Store) noteLeading(t time.Time) {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	s.progress.raise(t)
}

// Age returns the time since this server's state was last known to have all committed writes. It is 0 on a leader that a majority
// has confirmed within the lease duration. Being the leader is not enough, because a process that was frozen still believes that it
// leads.
//
// DNS calls Age for each batch of queries, so Age does not wait for a holder of progress.mu, which may have lost its CPU. The result
// can then be too high by the time between two messages of the leader.
func (s *Store) Age() time.Duration {
	n, p := s.node.Load(), &s.progress
	if n != nil && p.mu.TryLock() {
		p.advance(n.AppliedIndex())
		p.mu.Unlock()
	}
	age := s.deps.Clock.Since(p.asOf())
	switch {
	case s.IsLeader() && (age < s.lease.length || s.lease.holds()): // a single voter gets no acknowledgements
		return 0
	case n != nil && !s.IsLeader():
		age = max(age, time.Since(n.LastContact()))
	}
	return min(max(age, 0), UnknownAge)
}

// isOutdated reports whether this leader has gone unconfirmed for so long that it may have been replaced, as after a suspend.
func (s *Store) isOutdated() bool {
	return s.deps.Clock.Since(s.progress.asOf()) > s.lease.length+transport.SeriesGap
}
