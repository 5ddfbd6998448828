package store

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/store/fsm"
)

// Timers of the leader's lease at multiplier 1. They are shorter than the heartbeat
// timeout, so that they delay no election.
const (
	// leaseTime is how long no other server can be elected after a heartbeat was sent that a
	// majority has answered.
	leaseTime = 650 * time.Millisecond
	// promiseTime is how long a follower supports no candidate after it has received a message
	// of its leader. The difference to leaseTime allows for clocks that run at different
	// speeds.
	promiseTime = 700 * time.Millisecond
)

// lease lets a leader answer reads without asking the other servers whether it still leads
// (Raft dissertation, section 6.4.1). It has two sides.
//
// A follower promises: for promiseTime after it has received a message of the leader, or has
// started, it grants no vote and requests none. raft also refuses votes while it knows a
// leader, but it handles heartbeats outside its main loop, and a restarted server no longer
// knows its leader.
//
// A leader counts from when it SENT the last heartbeat that a majority has answered, because
// the promise began when the heartbeat arrived, and the reply may be late. A new leader needs a
// vote from that majority.
//
// Changes of the configuration need no special handling: a majority of the next configuration
// shares a server with the current one, and a candidate that has the one after that has
// received it from the leader, and is bound by its promise.
type lease struct {
	s        *Store
	length   time.Duration
	promise  time.Duration
	promised atomic.Int64 // nanoseconds since epoch until which this server supports no candidate
	epoch    time.Time    // basis of promised, for the monotonic clock

	mu      sync.Mutex
	term    uint64                      // in which the heartbeats of sent were answered
	sent    map[raft.ServerID]time.Time // when the last answered heartbeat was sent
	revoked bool                        // there is no further lease in term
	current atomic.Pointer[leaseEnd]

	answered chan struct{} // signals a change of sent; has room for one
}

// leaseEnd is a lease in a term.
type leaseEnd struct {
	term  uint64
	until time.Time
}

// valid compares both clocks: the monotonic one stops while the machine is suspended, and the
// wall clock may be set back.
func (e *leaseEnd) valid(now time.Time) bool {
	return now.Before(e.until) && now.Round(0).Before(e.until.Round(0))
}

var errPromised = errors.New("this server refused to vote for another one, because its current leader is still responding")

func newLease(s *Store) *lease {
	m := time.Duration(s.cfg.Multiplier)
	return &lease{s: s, length: m * leaseTime, promise: m * promiseTime, epoch: time.Now(), answered: make(chan struct{}, 1)}
}

// extendPromise makes this server support no other candidate for promiseTime from now.
func (l *lease) extendPromise() {
	until := int64(time.Since(l.epoch) + l.promise)
	for {
		now := l.promised.Load()
		if now >= until || l.promised.CompareAndSwap(now, until) {
			return
		}
	}
}

// promiseLeft returns how long the promise still lasts. It is not positive after its end.
func (l *lease) promiseLeft() time.Duration {
	return time.Duration(l.promised.Load()) - time.Since(l.epoch)
}

// Received implements transport.Elections.
func (l *lease) Received(term uint64) {
	if n := l.s.node.Load(); n == nil || term >= n.CurrentTerm() { // raft refuses messages of older terms
		l.extendPromise()
	}
}

// Follows implements transport.Elections.
func (l *lease) Follows(term uint64) bool {
	n := l.s.node.Load()
	return n != nil && n.State() == raft.Follower && n.CurrentTerm() == term
}

// CheckCandidacy implements transport.Elections.
func (l *lease) CheckCandidacy() error {
	if l.promiseLeft() > 0 {
		return errPromised
	}
	return nil
}

// handleVote passes a vote request to raft once the promise of a restarted server is over. It
// withholds a vote that raft has granted against a promise, so that the candidate never gets
// it.
func (l *lease) handleVote(call raft.RPC, hand func(raft.RPC)) {
	if in, ok := call.Command.(*raft.RequestVoteRequest); ok && in.LeadershipTransfer {
		hand(call) // the leader has revoked its lease before
		return
	}
	if _, ok := call.Command.(*raft.TimeoutNowRequest); ok {
		hand(call)
		return
	}
	ok := l.s.tasks.run(func() {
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

// Answered implements transport.Elections.
func (l *lease) Answered(id raft.ServerID, term uint64, sent time.Time) {
	voters, known := l.voters()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.enter(term); term < l.term || sent.Before(l.sent[id]) {
		return
	}
	l.sent[id] = sent
	select {
	case l.answered <- struct{}{}:
	default:
	}
	if until := quorumSent(l.sent, voters, known); !until.IsZero() && !l.revoked {
		l.current.Store(&leaseEnd{term: term, until: until.Add(l.length)})
	}
}

// enter forgets the answers of earlier terms. mu is held.
func (l *lease) enter(term uint64) {
	if term > l.term {
		l.term, l.sent, l.revoked = term, map[raft.ServerID]time.Time{}, false
	}
}

// confirmed reports whether a majority of the voters has accepted heartbeats that this server
// has sent in a term, at since or later.
func (l *lease) confirmed(servers []raft.Server, term uint64, since time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	var voters, accepted int
	for _, sv := range servers {
		if sv.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(sv.ID) == l.s.cfg.NodeID || l.term == term && !l.sent[sv.ID].Before(since) {
			accepted++
		}
	}
	return accepted > voters/2
}

// quorumSent returns when the latest heartbeats were sent that a majority, including the leader
// itself, has answered. known are the other voters that keep the promise.
func quorumSent(sent map[raft.ServerID]time.Time, voters int, known []raft.ServerID) time.Time {
	var times []time.Time
	for _, id := range known {
		if t, ok := sent[id]; ok {
			times = append(times, t)
		}
	}
	others := voters / 2 // together with the leader a majority
	if others == 0 || len(times) < others {
		return time.Time{}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[others-1]
}

// voters returns the number of voters, and the IDs of the others that keep the promise by their
// version.
func (l *lease) voters() (all int, known []raft.ServerID) {
	n := l.s.node.Load()
	if n == nil {
		return 0, nil
	}
	f := n.GetConfiguration() // answered from memory
	if f.Error() != nil {
		return 0, nil
	}
	var pool []Candidate
	if l.s.deps.Pool != nil {
		pool = l.s.deps.Pool()
	}
	for _, sv := range f.Configuration().Servers {
		if sv.Suffrage != raft.Voter {
			continue
		}
		all++
		keeps := func(c Candidate) bool { return c.ID == string(sv.ID) && c.Level >= fsm.LeaseLevel }
		if string(sv.ID) != l.s.cfg.NodeID && (l.s.deps.Pool == nil || slices.ContainsFunc(pool, keeps)) {
			known = append(known, sv.ID)
		}
	}
	return all, known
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

// holds reports whether no other server can have been elected until now, and everything that
// former leaders committed is applied here. In that case a read of the state before the call is
// linearizable.
func (l *lease) holds() bool {
	term, _ := l.s.leadership.established()
	n := l.s.node.Load()
	if term == 0 || n == nil {
		return false
	}
	if end := l.current.Load(); end == nil || end.term != term || !end.valid(time.Now()) {
		if all, _ := l.voters(); all != 1 {
			return false
		}
	}
	return n.State() == raft.Leader && n.CurrentTerm() == term && !l.s.gate.IsShut()
}

// HasLease reports whether a read of the state before this call is linearizable. If not, call
// VerifyLeader and read again.
func (s *Store) HasLease() bool { return s.lease.holds() }
