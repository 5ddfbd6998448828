package store

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
)

const (
	// transferInterval is how often awaitTransfer checks for the new leader.
	transferInterval = 5 * time.Millisecond
	// catchUpInterval is how often a candidate for a leadership transfer is asked for its last log index.
	catchUpInterval = 20 * time.Millisecond
)

// transfers is the state of this server's transfers of leadership.
type transfers struct {
	running   sync.Mutex               // held by TransferLeadership
	last      atomic.Pointer[transfer] // nil if raft was never asked for a transfer
	suspected chan struct{}            // signals that raft may be stuck in a transfer; capacity 1
}

// transfer is a request to raft for a transfer of leadership.
type transfer struct {
	began    time.Time
	term     uint64
	to       raft.ServerID
	accepted atomic.Bool // the successor has begun its candidacy
}

// mayWaitFor reports whether raft may still be waiting for a follower, because it is the target of a recent transfer in this term.
func (t *transfers) mayWaitFor(id raft.ServerID, term uint64) bool {
	last := t.last.Load()
	return last != nil && last.to == id && last.term == term && time.Since(last.began) < time.Minute
}

// beganWithin reports whether raft was asked for a transfer within the last d.
func (t *transfers) beganWithin(d time.Duration) bool {
	last := t.last.Load()
	return last != nil && time.Since(last.began) < d
}

// TransferLeadership hands leadership to the voter with the given ID or, if id is empty, to the first voter that has caught up. It
// returns once another server has become leader.
//
// Once raft has begun the transfer, errors are of kind fault.Unknown, so that the RPC router does not retry the call. A second
// transfer to a follower that is not replicating can block raft forever (hashicorp/raft issue 696); see watchTransfers.
func (m Members) TransferLeadership(ctx context.Context, id string) error {
	t := &m.s.transfers
	n, servers, err := m.requireLeader(ctx)
	if err != nil {
		return err
	}
	if !t.running.TryLock() {
		return fault.Newf(fault.Conflict, "another transfer of leadership is in progress; try again in a few seconds")
	}
	defer t.running.Unlock()
	term := n.CurrentTerm()
	candidates, err := m.successors(servers, id)
	if err != nil {
		return err
	}
	to, err := m.firstCaughtUp(ctx, n, candidates)
	if err != nil {
		return err
	}
	this := &transfer{began: time.Now(), term: term, to: to.ID}
	t.last.Store(this)
	err = m.s.await(ctx, n, n.LeadershipTransferToServer(to.ID, to.Address))
	switch {
	case errors.Is(err, raft.ErrNotLeader):
		return m.s.notLeader()
	case err != nil && !(this.accepted.Load() && this.awaitNextTerm(ctx, n)):
		t.suspect()
		return fault.Newf(fault.Unknown,
			"the transfer of leadership to server %s failed; \"consul operator raft list-peers\" shows the leader: %w", to.ID, err)
	}
	return m.awaitTransfer(ctx, n, term)
}

// AwaitSuccessor implements transport.Elections. The successor may sync its disk six times before it asks for votes. raft alone resumes
// writes after one election timeout, and a single new entry makes a successor with a slow disk lose the election.
func (l *lease) AwaitSuccessor() {
	if n, t := l.s.node.Load(), l.s.transfers.last.Load(); n != nil && t != nil {
		t.accepted.Store(true)
		t.awaitNextTerm(l.s.ctx, n)
	}
}

// awaitNextTerm reports whether the transfer's term ends within raft's own limit of two election timeouts.
func (t *transfer) awaitNextTerm(ctx context.Context, n *node) bool {
	ctx, cancel := context.WithDeadline(ctx, t.began.Add(2*n.deps.rc.ElectionTimeout))
	defer cancel()
	for n.CurrentTerm() == t.term && sleep.For(ctx, transferInterval) {
	}
	return n.CurrentTerm() > t.term
}

// promoteSuccessor gives a new server its vote before the only voter leaves. Autopilot would wait for the stabilization time, and the
// datacenter would be left without a quorum.
func (m Members) promoteSuccessor(ctx context.Context) error {
	n, servers, err := m.requireLeader(ctx)
	if err != nil {
		return err
	}
	waiting := slices.DeleteFunc(slices.Clone(servers), func(sv raft.Server) bool {
		return sv.Suffrage == raft.Voter || m.isGone(string(sv.ID)) || m.s.deps.isNonVoter(string(sv.ID))
	})
	if voters, _ := m.successors(servers, ""); len(voters) > 0 || len(waiting) == 0 {
		return nil
	}
	next, err := m.firstCaughtUp(ctx, n, waiting)
	if err != nil {
		return err
	}
	return m.PromoteServer(ctx, string(next.ID))
}

// successors returns the voters that may take over leadership: the server with the given ID, or all other voters if id is "".
func (m Members) successors(servers []raft.Server, id string) ([]raft.Server, error) {
	self := m.s.cfg.NodeID
	i := slices.IndexFunc(servers, func(sv raft.Server) bool { return string(sv.ID) == id })
	switch {
	case id == "":
	case i < 0:
		return nil, fault.Newf(fault.NotFound, "id %q was not found in the Raft configuration", id)
	case id == self:
		return nil, fault.Newf(fault.Conflict, "cannot transfer leadership to itself: server %s is the leader already", id)
	case servers[i].Suffrage != raft.Voter:
		return nil, fault.Newf(fault.Conflict, "server %s cannot become the leader, because it is not a voter; choose another one", id)
	default:
		servers = servers[i : i+1]
	}
	voters := slices.DeleteFunc(slices.Clone(servers), func(sv raft.Server) bool {
		return sv.Suffrage != raft.Voter || string(sv.ID) == self
	})
	if len(voters) == 0 {
		return nil, fault.Newf(fault.Conflict, "cannot find peer") // Consul's text
	}
	return voters, nil
}

// firstCaughtUp waits up to the heartbeat timeout for one of the candidates to catch up, and returns it. raft could do this waiting
// itself, but would refuse writes meanwhile.
func (m Members) firstCaughtUp(ctx context.Context, n *node, candidates []raft.Server) (raft.Server, error) {
	limit := n.deps.rc.HeartbeatTimeout
	ctx, cancel := context.WithTimeout(ctx, limit)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	ready := make(chan raft.Server, len(candidates))
	term, index := n.CurrentTerm(), n.LastIndex()
	for _, sv := range candidates {
		wg.Go(func() {
			for !m.isCaughtUp(ctx, sv.ID, term, index, limit) {
				if !sleep.For(ctx, catchUpInterval) {
					return
				}
			}
			ready <- sv
		})
	}
	select {
	case sv := <-ready:
		return sv, nil
	case <-ctx.Done():
	}
	who := "no other voter has"
	if len(candidates) == 1 {
		who = "server " + string(candidates[0].ID) + " has not"
	}
	return raft.Server{}, fault.Newf(fault.Conflict,
		"leadership was not transferred, because %s answered the leader and stored its log within %s; "+
			"check the servers with \"consul operator autopilot state\"", who, limit)
}

// isCaughtUp reports whether a follower has acknowledged a recent heartbeat and confirms that its log reaches index.
func (m Members) isCaughtUp(ctx context.Context, id raft.ServerID, term, index uint64, recent time.Duration) bool {
	if !m.s.lease.answeredWithin(id, term, recent) {
		return false
	}
	r, err := m.s.deps.Peers.Stats(ctx, string(id))
	return err == nil && r.LastIndex >= index
}

// awaitTransfer waits until a new leader is known after a transfer that began in term. raft's future is not enough, because it
// resolves as soon as this server has stepped down.
func (m Members) awaitTransfer(ctx context.Context, n *node, term uint64) error {
	tick := time.NewTicker(transferInterval)
	defer tick.Stop()
	for {
		_, id := n.LeaderWithID()
		switch {
		case id == "":
		case string(id) != m.s.cfg.NodeID:
			return nil
		case n.CurrentTerm() > term:
			return fault.Newf(fault.Unknown, "leadership was handed over, but the same server was elected again; "+
				"check the servers with \"consul operator autopilot state\"")
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fault.Newf(fault.Unknown, "leadership was handed over, but there is no new leader yet: %w", context.Cause(ctx))
		case <-m.s.ctx.Done():
			return fault.Newf(fault.Unknown,
				"this server is shutting down during the transfer of leadership; "+
					"\"consul operator raft list-peers\" on another server shows the leader")
		}
	}
}
