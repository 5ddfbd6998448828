package store

import (
	"sync"
	"time"

	"consul.internal/internal/boottime"
	"consul.internal/store/transport"
)

// progress tracks when a follower last had all that its leader had committed. Contact alone does not show
// that: after a partition the heartbeats arrive long before the missing entries. The leader's other messages
// have its commit index, and come three times a second even if nothing is written.
//
// After a partition, TCP delivers what was sent before it, on each connection at its own time. After a pause,
// messages therefore count only when more have come than can have been in flight.
//
// A leader is current as of the last heartbeat that a majority has acknowledged. All times are those of Deps.Clock.
type progress struct {
	mu      sync.Mutex
	current time.Time // the state had all that was committed at this time
	index   uint64    // a commit index that has not been applied yet, or 0
	heard   time.Time // when the leader announced index

	last   time.Time // when the latest message arrived
	series int       // number of messages since the last pause
}

// UnknownAge is the age of a state that no leader has confirmed since the start.
const UnknownAge = boottime.UnknownAge

// advance moves current forward if the awaited index has been applied. The caller holds p.mu.
func (p *progress) advance(applied uint64) {
	if p.index != 0 && applied >= p.index {
		p.raise(p.heard)
		p.index = 0
	}
}

// raise moves current forward to t. The caller holds p.mu.
func (p *progress) raise(t time.Time) {
	if t.After(p.current) {
		p.current = t
	}
}

// noteCommitted records the commit index in a leader's message.
func (s *Store) noteCommitted(term, index uint64) {
	n := s.node.Load()
	if n == nil || term < n.CurrentTerm() {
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

// noteLeading records that this server was the established leader at t, and that no other one had been elected.
func (s *Store) noteLeading(t time.Time) {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	s.progress.raise(t)
}

// Age returns the time since this server's state was last known to have all committed writes. It is 0 on a leader that a
// majority has confirmed within the time of a lease. The role alone shows nothing, because it outlasts a freeze.
func (s *Store) Age() time.Duration {
	n, p := s.node.Load(), &s.progress
	p.mu.Lock()
	if n != nil {
		p.advance(n.AppliedIndex())
	}
	age := s.deps.Clock.Since(p.current)
	p.mu.Unlock()
	switch {
	case s.IsLeader() && (age < s.lease.length || s.lease.holds()): // a single voter gets no acknowledgements
		return 0
	case n != nil && !s.IsLeader():
		age = max(age, time.Since(n.LastContact()))
	}
	return min(max(age, 0), UnknownAge)
}

// isOutdated reports whether this server may have been replaced as the leader long ago, as after a suspend.
func (s *Store) isOutdated() bool {
	s.progress.mu.Lock()
	defer s.progress.mu.Unlock()
	return s.deps.Clock.Since(s.progress.current) > s.lease.length+transport.SeriesGap
}
