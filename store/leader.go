package store

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/store/fsm"
)

// errLeadershipLost is the cancellation cause of a leadership context.
var errLeadershipLost = errors.New("this server has lost the leadership of the cluster")

// leadership tracks whether this server is the leader, and runs the leader's tasks while it is.
type leadership struct {
	s *Store

	mu        sync.Mutex
	clusterID string // written to the state by the first leader
	tasks     []func(context.Context)
	term      uint64        // term in which this server is the established leader, or 0
	since     uint64        // see LeadsSince
	reign     int64         // see LeadsSince
	changed   chan struct{} // closed and replaced when term changes
	caughtUp  chan struct{} // closed when this server first becomes leader or catches up with one
	once      sync.Once
}

func (l *leadership) init(s *Store) {
	l.s = s
	l.changed = make(chan struct{})
	l.caughtUp = make(chan struct{})
}

// LeadsSince returns the end of the log when this server became the leader. It is at least as high as every index that an
// earlier leader has applied, unless the disks were rolled back. reign is that time in Unix nanoseconds, because a rolled-back
// disk reuses raft terms. Both are 0 unless this server is the leader.
func (s *Store) LeadsSince() (index uint64, reign int64) {
	s.leadership.mu.Lock()
	defer s.leadership.mu.Unlock()
	if s.leadership.term == 0 {
		return 0, 0
	}
	return s.leadership.since, s.leadership.reign
}

func (l *leadership) getClusterID() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.clusterID
}

// setClusterID sets the ID of the cluster that this server bootstraps or belongs to.
func (l *leadership) setClusterID(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clusterID = id
}

// set records the term in which this server is the established leader, or 0 for none.
func (l *leadership) set(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term = term
	close(l.changed)
	l.changed = make(chan struct{})
}

// established returns the current term if this server is the leader and has applied all entries
// committed by previous leaders, and 0 otherwise. The channel is closed when that result changes.
func (l *leadership) established() (term uint64, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term, l.changed
}

const (
	// barrierWarning is how long a new leader may take to establish itself before it logs a warning.
	barrierWarning = 10 * time.Second
	// retryPause is the delay between retries of a leader operation.
	retryPause = 100 * time.Millisecond
)

// RunLeader registers a function to run whenever this server is the leader. The function starts once
// all entries committed by previous leaders are applied, and its context is cancelled when leadership
// is lost. A new term's functions start only after the previous term's have returned. RunLeader must
// be called before Open.
func (s *Store) RunLeader(task func(context.Context)) {
	s.leadership.mu.Lock()
	defer s.leadership.mu.Unlock()
	s.leadership.tasks = append(s.leadership.tasks, task)
}

// watch tracks leadership changes until the store closes or raft is replaced. While this server stands aside, it does not act as
// leader, regardless of what raft reports.
func (l *leadership) watch(notify <-chan bool, observed <-chan raft.Observation, gone <-chan struct{}) {
	ended := make(chan struct{}) // closed when the previous term's leader tasks have returned
	close(ended)
	cancel := func(error) {}
	defer func() {
		cancel(errors.New("this server is shutting down and ends its tasks as the leader"))
		<-ended
		l.set(0)
	}()
	elected, leads := false, false
	update := func() {
		now := elected && !l.s.standsAside()
		if now == leads {
			return
		}
		leads = now
		cancel(errLeadershipLost)
		l.set(0)
		if !leads {
			l.s.logger.Info("cluster leadership lost")
			return
		}
		ctx, stop := context.WithCancelCause(context.Background())
		cancel = stop
		before, done := ended, make(chan struct{})
		if l.s.tasks.Go(func() {
			defer close(done)
			<-before
			l.serve(ctx)
		}) {
			ended = done
		}
	}
	for {
		select {
		case elected = <-notify:
			update()
		case <-l.s.gate.Changed():
			update()
		case <-l.s.forks.stop.changed:
			update()
		case o := <-observed:
			if o, ok := o.Data.(raft.LeaderObservation); ok && o.LeaderID != "" {
				l.s.logger.Info("New leader elected", zap.String("payload", string(o.LeaderID)),
					zap.String("address", string(o.LeaderAddr)))
			}
		case <-gone:
			return
		case <-l.s.ctx.Done():
			return
		}
	}
}

// serve runs one term of leadership: it establishes the leader, then runs the leader tasks.
func (l *leadership) serve(ctx context.Context) {
	term, ok := l.establish(ctx)
	if !ok {
		return
	}
	l.s.logger.Info("cluster leadership acquired")
	l.mu.Lock()
	tasks := l.tasks
	l.mu.Unlock()
	if ctx.Err() == nil {
		l.set(term)
	}
	l.once.Do(func() { close(l.caughtUp) })

	var wg sync.WaitGroup
	for _, task := range tasks {
		wg.Go(func() { task(ctx) })
	}
	<-ctx.Done()
	wg.Wait()
}

// establish waits until all committed entries are applied, and then makes a new leader's initial
// writes. ok is false if leadership is lost first.
func (l *leadership) establish(ctx context.Context) (term uint64, ok bool) {
	var failure atomic.Pointer[error] // of the last attempt
	warn := time.AfterFunc(barrierWarning, func() {
		cause := errors.New("entries of former leaders are not applied; check its disk and its connections to the other servers")
		if last := failure.Load(); last != nil {
			cause = *last
		}
		l.s.logger.Warn("this server was elected but cannot act as leader yet", zap.Duration("for", barrierWarning), zap.Error(cause))
	})
	defer warn.Stop()
	n := l.s.node.Load()
	for ctx.Err() == nil {
		term, since, began := n.CurrentTerm(), n.LastIndex(), l.s.deps.Clock.Now()
		err := l.s.await(ctx, n, n.Barrier(0))
		l.s.transfers.noteRefusal(err)
		if err == nil && n.CurrentTerm() != term {
			err = errLeadershipLost // leadership was lost and regained, so the barrier may belong to the earlier term
		}
		if err == nil {
			err = l.writeClusterInfo(ctx)
		}
		if err == nil {
			err = l.s.undoRestore(ctx, n)
		}
		if err == nil {
			l.s.noteLeading(began)
			l.mu.Lock()
			l.since, l.reign = since, time.Now().UnixNano()
			l.mu.Unlock()
			return term, true
		}
		failure.Store(&err)
		l.s.logger.Debug("leadership is not established yet", zap.Error(err))
		select {
		case <-ctx.Done():
		case <-time.After(retryPause):
		}
	}
	return 0, false
}

// writeClusterInfo writes the cluster's ID and expected size to the state, and this server's
// address to raft's configuration, if they are missing or outdated.
func (l *leadership) writeClusterInfo(ctx context.Context) error {
	l.mu.Lock()
	found := fsm.InitCluster{ID: l.clusterID, Expect: l.s.cfg.founders()}
	l.mu.Unlock()
	if id := l.s.bootstrapper.ClusterID(); found.ID == "" {
		found.ID = id
	}
	c := l.s.state.Cluster()
	if (c.ID == "" && found.ID != "") || (c.Expect == 0 && found.Expect > 0) {
		if _, _, err := l.s.apply(ctx, fsm.TypeCluster, found); err != nil {
			return err
		}
	}
	// Publish the new address of this server if it has moved.
	id, addr := l.s.cfg.NodeID, string(l.s.deps.Transport.LocalAddr())
	_, servers, err := l.s.Members().Servers(ctx)
	if err != nil {
		return err
	}
	for _, sv := range servers {
		if string(sv.ID) == id && sv.Suffrage == raft.Voter && string(sv.Address) != addr {
			return l.s.Members().AddServer(ctx, id, addr, true)
		}
	}
	return nil
}

// Ready waits until this server first becomes leader or catches up with the leader. By then, all
// entries that were committed before the server started have been applied.
func (s *Store) Ready(ctx context.Context) error {
	tick := time.NewTicker(retryPause / 4) // raft does not signal the progress of a follower
	defer tick.Stop()
	for {
		select {
		case <-s.leadership.caughtUp:
			return nil
		case <-ctx.Done():
			return fault.Newf(fault.Unavailable, "this server has not caught up with the cluster yet: %w", context.Cause(ctx))
		case <-s.ctx.Done():
			return fault.Newf(fault.Unavailable,
				"this server has not caught up with the cluster yet, and is shutting down; use another server")
		case <-tick.C:
			n := s.node.Load()
			follows := n != nil && s.LeaderAddr() != "" && n.State() == raft.Follower
			if follows && n.CommitIndex() > 0 && n.AppliedIndex() >= n.CommitIndex() && !s.fsm.HoldsFeed() {
				s.leadership.once.Do(func() {
					s.state.History().Reset() // the history gave the missed changes the current time, which is wrong
					close(s.leadership.caughtUp)
				})
			}
		}
	}
}

// IsLeader reports whether this server believes it is the leader.
func (s *Store) IsLeader() bool {
	n := s.node.Load()
	return n != nil && n.State() == raft.Leader && !s.standsAside()
}

// standsAside reports whether this server must not act as leader, because its disk is hung or full, or because it has stopped for
// another history.
func (s *Store) standsAside() bool { return s.gate.IsShut() || s.forks.stop.isStopped() }

// CheckLeader returns a NotLeader or NoLeader error unless IsLeader is true. Unlike VerifyLeader, it asks no other server.
func (s *Store) CheckLeader() error {
	if s.IsLeader() {
		return nil
	}
	return s.notLeader()
}

// leaderAddress returns the leader's address and ID, or empty strings if no leader is known.
func (s *Store) leaderAddress() (addr, id string) {
	n := s.node.Load()
	if n == nil || s.forks.stop.isStopped() {
		return "", ""
	}
	a, i := n.LeaderWithID()
	if string(i) == s.cfg.NodeID && s.gate.IsShut() {
		return "", ""
	}
	return string(a), string(i)
}

// LeaderAddr returns the leader's address, or "" if there is no leader.
func (s *Store) LeaderAddr() string { addr, _ := s.leaderAddress(); return addr }

// LeaderID returns the leader's node ID, or "" if there is no leader.
func (s *Store) LeaderID() string { _, id := s.leaderAddress(); return id }

// NodeID returns the node ID of this server.
func (s *Store) NodeID() string { return s.cfg.NodeID }

// ClusterID returns the ID of this server's cluster, or "" before it belongs to one.
func (s *Store) ClusterID() string { return s.state.Cluster().ID }

// Peers returns the addresses of all raft servers.
func (s *Store) Peers() ([]string, error) {
	_, servers, err := s.Members().Servers(context.Background())
	if err != nil {
		return nil, err
	}
	peers := make([]string, 0, len(servers))
	for _, sv := range servers {
		peers = append(peers, string(sv.Address))
	}
	return peers, nil
}

// LastContact returns the time since this server last heard from the leader, or 0 on the leader.
func (s *Store) LastContact() time.Duration {
	n := s.node.Load()
	if n == nil || s.IsLeader() {
		return 0
	}
	return max(time.Since(n.LastContact()), 0)
}

// Index returns the index of the last entry that is applied to the state.
func (s *Store) Index() uint64 { return s.fsm.Applied() }

// WaitIndex waits until the log entry at index is applied and has reached the feed.
func (s *Store) WaitIndex(ctx context.Context, index uint64) error {
	switch {
	case s.fsm.Wait(index, ctx.Done(), s.ctx.Done()):
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return fault.Newf(fault.Unavailable, "this server is shutting down before it has applied the requested raft index; use another server")
}

// Stats returns raft's statistics under the keys that Consul uses.
func (s *Store) Stats() map[string]string {
	stats := map[string]string{}
	if n := s.node.Load(); n != nil {
		stats = maps.Clone(n.Stats())
	}
	stats["fsm_applied_index"] = strconv.FormatUint(s.Index(), 10)
	return stats
}

// VerifyLeader makes a subsequent read of the state linearizable. It returns nil once a majority has
// confirmed that this server is still the leader, and every write acknowledged before the call has
// been applied. Concurrent calls share one confirmation round.
func (s *Store) VerifyLeader(ctx context.Context) error {
	for {
		term, changed := s.leadership.established()
		n := s.node.Load()
		switch {
		case !s.IsLeader():
			return s.notLeader()
		case term != 0 && term == n.CurrentTerm():
			begun := time.Now()
			err := s.rounds.join(ctx, s)
			if err == nil {
				s.deps.Metrics.Timer(metrics.RPCConsistentRead).Since(begun)
			}
			return err
		}
		// This server is elected, but may not have applied all entries of former leaders.
		select {
		case <-changed:
		case <-time.After(retryPause): // the leadership may have ended before it was established
		case <-ctx.Done():
			return fault.Newf(fault.NoLeader, "No cluster leader")
		case <-s.ctx.Done():
			return fault.Newf(fault.Unavailable, "this server is shutting down and cannot answer a consistent read; use another server")
		}
	}
}

// rounds batches leadership confirmations. Reads that arrive during a round all wait for the next
// one, because a round that began before a read cannot make that read linearizable.
type rounds struct {
	mu      sync.Mutex
	running bool
	next    *round
}

type round struct {
	done chan struct{}
	err  error
}

func (r *rounds) join(ctx context.Context, s *Store) error {
	r.mu.Lock()
	if r.next == nil {
		r.next = &round{done: make(chan struct{})}
	}
	mine := r.next
	if !r.running {
		r.running = s.tasks.Go(func() { r.run(s) })
	}
	r.mu.Unlock()
	select {
	case <-mine.done:
		return mine.err
	case <-s.ctx.Done():
		return fault.Newf(fault.Unavailable, "this server is shutting down and cannot answer a consistent read; use another server")
	case <-ctx.Done():
		return fault.Newf(fault.Unavailable,
			"no majority of the servers confirmed in time that this one is the leader: %w", context.Cause(ctx))
	}
}

func (r *rounds) run(s *Store) {
	for {
		r.mu.Lock()
		this := r.next
		r.next = nil
		if this == nil {
			r.running = false
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		this.err = s.confirmLeadership()
		close(this.done)
	}
}

// confirmLeadership runs one confirmation round. It first reads the commit index and then contacts a
// majority, which proves that no other server has committed an entry in the meantime. Both steps must
// happen in the same term, with this server as established leader, or the commit index may be stale.
func (s *Store) confirmLeadership() error {
	n, err := s.running()
	if err != nil {
		return err
	}
	term, _ := s.leadership.established()
	committed, began := n.CommitIndex(), s.deps.Clock.Now()
	if term == 0 || term != n.CurrentTerm() || n.stopping.Load() {
		return s.notLeader()
	}
	n.VerifyLeader() // only for its heartbeats
	if !s.awaitMajority(term, began) {
		return s.notLeader()
	}
	if !s.fsm.Wait(s.nonCommands.LastCommand(committed), s.ctx.Done(), s.gate.Shutting()) {
		return fault.Newf(fault.Unavailable,
			"this server is shutting down or its disk has failed, so it cannot answer a consistent read; use another server")
	}
	return nil
}

// awaitMajority waits until a majority has acknowledged heartbeats that were sent at or after the given time. It returns false if
// this server is no longer the leader for term.
//
// raft's VerifyLeader triggers these heartbeats, but its result is of no use. It counts non-voters. It also counts replies to
// earlier messages, which a paused leader finds in its socket buffers on resuming. And it never comes if the servers that it waits
// for are removed meanwhile, which would block all later rounds.
func (s *Store) awaitMajority(term uint64, since time.Time) bool {
	const recheck = 20 * time.Millisecond // polls for loss of leadership, which takes at most leaseTimeout
	for n := s.node.Load(); n != nil && n.State() == raft.Leader && n.CurrentTerm() == term && !s.standsAside(); {
		if f := n.GetConfiguration(); f.Error() == nil && s.lease.confirmed(f.Configuration().Servers, term, since) {
			return true
		}
		select {
		case <-s.lease.answered:
		case <-time.After(recheck):
		case <-s.ctx.Done():
			return false
		}
	}
	return false
}
