package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
)

const (
	// stuckGrace is how long a leadership transfer may outlast raft's own limit of two election timeouts.
	stuckGrace = 3 * time.Second
	// stuckInterval is how often a leader checks whether a leadership transfer is still blocking writes.
	stuckInterval = 250 * time.Millisecond
	// restartPause is the minimum time between two restarts of raft.
	restartPause = time.Minute
)

// suspect wakes watchTransfers to check whether a leadership transfer is stuck.
func (t *transfers) suspect() {
	notify.Signal(t.suspected)
}

// noteRefusal calls suspect if err says that a leadership transfer is in progress.
func (t *transfers) noteRefusal(err error) {
	if errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		t.suspect()
	}
}

// watchTransfers restarts raft if a leadership transfer is stuck. raft clears its transfer-in-progress flag only when the
// transfer's goroutine returns, and that goroutine can wait forever for a follower (hashicorp/raft issue 696). The flag outlives
// the term, so this server would refuse all writes whenever it leads.
func (s *Store) watchTransfers() {
	var restarted time.Time
	for {
		select {
		case <-s.transfers.suspected:
		case <-s.ctx.Done():
			return
		}
		for n, began := s.node.Load(), time.Now(); n != nil && s.isTransferring(n); sleep.For(s.ctx, stuckInterval) {
			limit := 2*n.deps.rc.ElectionTimeout + stuckGrace
			if time.Since(began) < limit || s.transfers.beganWithin(limit) || time.Since(restarted) < restartPause {
				continue
			}
			s.logger.Error("this leader refuses writes, because a transfer of leadership does not complete; "+
				"it restarts its raft, and the servers elect a leader", zap.Duration("for", time.Since(began)))
			if err := s.restartRaft(n); err != nil && s.ctx.Err() == nil {
				s.fail(fmt.Errorf("could not restart raft after a transfer of leadership; restart this server: %w", err))
			}
			restarted = time.Now()
			break
		}
	}
}

// isTransferring reports whether n refuses writes because of a leadership transfer. raft does not expose this state, so
// isTransferring tries a barrier write.
func (s *Store) isTransferring(n *node) bool {
	return s.ctx.Err() == nil && errors.Is(s.await(s.ctx, n, n.Barrier(0)), raft.ErrLeadershipTransferInProgress)
}

// restartRaft replaces n with a new raft instance that continues from the same log and state. The state stays readable meanwhile.
func (s *Store) restartRaft(n *node) error {
	if err := s.bootstrapper.acquire(s.ctx); err != nil { // prevents a concurrent repair
		return err
	}
	defer s.bootstrapper.release()
	if s.node.Load() != n {
		return nil
	}
	if err := n.retire(); err != nil {
		return err
	}
	on := n.deps
	_, snap := n.ends()
	at, err := on.resumePointAt(s.fsm.Applied(), snap.index)
	if err != nil {
		return err
	}
	on.transport = newGuard(s)
	s.lease.extendPromise() // the old instance may have just acknowledged a heartbeat
	next, err := s.newNode(on, at)
	if err != nil {
		return err
	}
	s.runNode(next, at)
	if s.ctx.Err() != nil {
		return next.stop() // Close ran before raft was started
	}
	return nil
}
