package store

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/internal/notify"
	"consul.internal/model/capability"
)

// Leader lease durations at multiplier 1. They are shorter than the heartbeat timeout, so that they
// never delay an election.
const (
	// leaseTime is how long the lease lasts, measured from the sending of a heartbeat that a majority
	// acknowledged. No other server can be elected during this time.
	leaseTime = 650 * time.Millisecond
	// promiseTime is how long a follower withholds its vote after hearing from its leader. The margin
	// over leaseTime allows for clock drift.
	promiseTime = 700 * time.Millisecond
)

// lease lets a leader answer reads without confirming its leadership with the other servers (Raft
// dissertation, section 6.4.1). Both followers and the leader play a part.
//
// A follower promises not to grant or request votes for promiseTime after it hears from the leader or
// starts up. raft also refuses votes while it knows of a leader, but that is not enough: it handles
// heartbeats outside its main loop, and a restarted server has forgotten its leader.
//
// The leader measures its lease from when it SENT the last heartbeat that a majority acknowledged,
// because the promise began when the heartbeat arrived, and the reply may be late. Any new leader
// needs a vote from that majority.
//
// Configuration changes need no special handling. A majority of the next configuration overlaps a
// majority of the current one. A candidate with a still later configuration received it from the
// leader, and so is bound by its own promise.
type lease struct {
	s        *Store
	length   time.Duration
	promise  time.Duration
	promised atomic.Int64 // when this server's promise not to vote ends, in nanoseconds since l.epoch
	epoch    time.Time    // monotonic reference time for promised

	mu      sync.Mutex
	term    uint64                      // term that sent and revoked refer to
	sent    map[raft.ServerID]time.Time // send time of each follower's last acknowledged heartbeat
	revoked bool                        // no more leases may be taken in this term
	current atomic.Pointer[leaseEnd]

	answered chan struct{} // signalled when sent changes; capacity 1
}

// leaseEnd records the term and expiry time of a lease.
type leaseEnd struct {
	term  uint64
	until time.Time
}

// valid reports whether the lease is unexpired by both Deps.Clock and the wall clock. Both are needed: only the wall clock notices
// some pauses of a virtual machine, but it can be set back.
func (e *leaseEnd) valid(now time.Time) bool {
	return now.Before(e.until) && now.Round(0).Before(e.until.Round(0))
}

var errPromised = errors.New("this server refused to vote for another one, because its current leader is still responding")

func newLease(s *Store) *lease {
	m := time.Duration(s.cfg.Multiplier)
	return &lease{s: s, length: m * leaseTime, promise: m * promiseTime, epoch: time.Now(), answered: make(chan struct{}, 1)}
}

// extendPromise makes this server withhold its vote for promiseTime from now.
func (l *lease) extendPromise() {
	until := int64(time.Since(l.epoch) + l.promise)
	for {
		now := l.promised.Load()
		if now >= until || l.promised.CompareAndSwap(now, until) {
			return
		}
	}
}

// promiseLeft returns how much longer this server must withhold its vote. The result is zero or negative if it may vote.
func (l *lease) promiseLeft() time.Duration {
	return time.Duration(l.promised.Load()) - time.Since(l.epoch)
}

// Received extends the promise not to vote when a leader's message arrives. It implements transport.Elections.
func (l *lease) Received(term uint64) {
	if n := l.s.node.Load(); n == nil || term >= n.CurrentTerm() { // raft refuses messages of older terms
		l.extendPromise()
	}
}

// Follows reports whether this server is a follower in the given term. It implements transport.Elections.
func (l *lease) Follows(term uint64) bool {
	n := l.s.node.Load()
	return n != nil && n.State() == raft.Follower && n.CurrentTerm() == term
}

// CheckCandidacy returns an error while this server has promised not to request votes. It implements transport.Elections.
func (l *lease) CheckCandidacy() error {
	if l.promiseLeft() > 0 {
		return errPromised
	}
	return nil
}

// handleVote passes a vote request to raft, enforcing this server's promise not to vote during a leader's lease. If raft grants the
// vote while the promise holds, the candidate receives an error instead. A restarted server that has had no contact with a leader
// first waits for the promise to expire.
func (l *lease) handleVote(call raft.RPC, hand func(raft.RPC)) {
	if in, ok := call.Command.(*raft.RequestVoteRequest); ok && in.LeadershipTransfer {
		hand(call) // the leader has already revoked its lease
		return
	}
	if _, ok := call.Command.(*raft.TimeoutNowRequest); ok {
		hand(call)
		return
	}
	ok := l.s.tasks.Go(func() {
		if n := l.s.node.Load(); n != nil && n.LastContact().IsZero() && l.promiseLeft() > 0 {
			select {
			case <-time.After(l.promiseLeft()):
			case <-l.s.ctx.Done():
			}
		}
		answer := make(chan raft.RPCResponse, 1)
		hand(raft.RPC{Command: call.Command, Reader: call.Reader, RespChan: answer})
		select {
		case r := <-answer:
			if out, ok := r.Response.(*raft.RequestVoteResponse); ok && out.Granted && l.promiseLeft() > 0 {
				r = raft.RPCResponse{Error: errPromised}
			}
			call.Respond(r.Response, r.Error)
		case <-l.s.stopped:
			call.Respond(nil, raft.ErrTransportShutdown)
		}
	})
	if !ok {
		call.Respond(nil, raft.ErrTransportShutdown)
	}
}

// Answered records a follower's acknowledgement of a heartbeat, and extends the lease if a majority has acknowledged. It implements
// transport.Elections.
func (l *lease) Answered(id raft.ServerID, term uint64, sent time.Time) {
	voters, others, known := l.voters()
	established, _ := l.s.leadership.established()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.enter(term)
	if term < l.term || sent.Before(l.sent[id]) {
		return
	}
	l.sent[id] = sent
	notify.Signal(l.answered)
	if voters == 1 && term == established {
		l.s.noteLeading(sent)
	} else if term == established {
		l.s.noteLeading(quorumSent(l.sent, voters, others))
	}
	if until := quorumSent(l.sent, voters, known); !until.IsZero() && !l.revoked {
		l.current.Store(&leaseEnd{term: term, until: until.Add(l.length)})
	}
}

// enter advances to term if it is newer, discarding earlier acknowledgements. mu must be held.
func (l *lease) enter(term uint64) {
	if term > l.term {
		l.term, l.sent, l.revoked = term, map[raft.ServerID]time.Time{}, false
	}
}

// forget discards all acknowledgements and their term. After the raft data were deleted, this server may lead in a lower term.
func (l *lease) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term, l.sent, l.revoked = 0, nil, false
	l.current.Store(nil)
}

// confirmed reports whether a majority of voters has acknowledged heartbeats that this server sent in
// the given term, no earlier than the given time.
func (l *lease) confirmed(servers []raft.Server, term uint64, since time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	var voters, accepted int
	for _, sv := range servers {
		if sv.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(sv.ID) == l.s.cfg.NodeID || (l.term == term && !l.sent[sv.ID].Before(since)) {
			accepted++
		}
	}
	return accepted > voters/2
}

// answeredWithin reports whether a follower has acknowledged a heartbeat that was sent in the given term, at most d ago.
func (l *lease) answeredWithin(id raft.ServerID, term uint64, d time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term == term && l.s.deps.Clock.Since(l.sent[id]) <= d
}

// quorumSent returns the send time of the newest heartbeat that a majority of voters has acknowledged, or the zero time. The leader
// and the followers listed in known count towards the majority.
func quorumSent(sent map[raft.ServerID]time.Time, voters int, known []raft.ServerID) time.Time {
	var times []time.Time
	for _, id := range known {
		if t, ok := sent[id]; ok {
			times = append(times, t)
		}
	}
	others := voters / 2 // followers needed to form a majority with the leader
	if others == 0 || len(times) < others {
		return time.Time{}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[others-1]
}

// voters returns the total number of voters, the IDs of the other voters, and those among them whose release is known to be
// supported. Only those are trusted to withhold their votes.
func (l *lease) voters() (all int, others, known []raft.ServerID) {
	n := l.s.node.Load()
	if n == nil {
		return 0, nil, nil
	}
	f := n.GetConfiguration() // answered from memory
	if f.Error() != nil {
		return 0, nil, nil
	}
	pool := l.s.deps.Pool()
	for _, sv := range f.Configuration().Servers {
		if sv.Suffrage != raft.Voter {
			continue
		}
		all++
		if string(sv.ID) == l.s.cfg.NodeID {
			continue
		}
		others = append(others, sv.ID)
		keeps := func(c Candidate) bool { return c.ID == string(sv.ID) && c.Level >= capability.Oldest }
		if slices.ContainsFunc(pool, keeps) {
			known = append(known, sv.ID)
		}
	}
	return all, others, known
}

// Revoke implements transport.Elections. The target of a leadership transfer may become a
// candidate at any time from now on, so this server gets no other lease in this term.
func (l *lease) Revoke() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := l.s.node.Load(); n != nil {
		l.enter(n.CurrentTerm())
	}
	l.revoked = true
	l.current.Store(nil)
}

// holds reports whether the lease is in effect: no other server can have been elected yet, and all
// entries committed by previous leaders are applied. If so, a read made before the call is
// linearizable.
func (l *lease) holds() bool {
	term, _ := l.s.leadership.established()
	n := l.s.node.Load()
	if term == 0 || n == nil {
		return false
	}
	if end := l.current.Load(); end == nil || end.term != term || !end.valid(l.s.deps.Clock.Now()) {
		if !l.renewAsSoleVoter(term) {
			return false
		}
	}
	return n.State() == raft.Leader && n.CurrentTerm() == term && !l.s.standsAside()
}

// renewAsSoleVoter takes a lease without heartbeats if this server is the only voter. It reports whether it is the only voter.
func (l *lease) renewAsSoleVoter(term uint64) bool {
	now := l.s.deps.Clock.Now()
	if all, _, _ := l.voters(); all != 1 {
		return false
	}
	l.s.noteLeading(now)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.enter(term)
	if term == l.term && !l.revoked {
		l.current.Store(&leaseEnd{term: term, until: now.Add(l.length)})
	}
	return true
}

// HasLease reports whether a read of the state before this call is linearizable. If not, call
// VerifyLeader and read again.
func (s *Store) HasLease() bool { return s.lease.holds() }

// SilentFollowers returns the IDs of the other servers that have not acknowledged a heartbeat for d, or for twice the length of
// a lease if that is longer. It returns nil unless this server is the leader.
func (s *Store) SilentFollowers(d time.Duration) (ids []string) {
	n := s.node.Load()
	if n == nil || n.State() != raft.Leader {
		return nil
	}
	for _, sv := range n.servers() {
		if string(sv.ID) != s.cfg.NodeID && !s.lease.answeredWithin(sv.ID, n.CurrentTerm(), max(d, 2*s.lease.length)) {
			ids = append(ids, string(sv.ID))
		}
	}
	return ids
}
