package store

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// staggerFraction spaces out the followers' candidacies by heartbeatTimeout/staggerFraction, about 107 ms. That exceeds the one-way
// latency of a link with a 200 ms round trip.
const staggerFraction = 7

// expediteElection makes followers detect a dead leader as soon as the heartbeat timeout (0.75 s)
// permits. By itself, raft checks its last contact only every 0.75 to 1.5 s, so it can notice the
// timeout that much later, and a follower rejects pre-votes until it has noticed. Here the followers
// check right after the timeout, staggered in ID order. The follower that completes a majority is
// elected, and no two become candidates at once, which would split the vote.
//
// This weakens no guarantee: raft still performs the check and the election under its own rules.
func (s *Store) expediteElection(n *node, timeout time.Duration) {
	for {
		if term, changed := s.leadership.established(); term != 0 {
			select {
			case <-changed:
			case <-n.gone:
				return
			case <-s.ctx.Done():
				return
			}
		}
		due := timeout + stagger(n, timeout, raft.ServerID(s.cfg.NodeID))
		_, leader := n.LeaderWithID()
		follows := n.State() == raft.Follower && leader != ""
		left := max(due-time.Since(n.LastContact()), 0)
		switch {
		case !follows:
			left = timeout // no check is due until a full timeout after hearing from a leader
		case left == 0:
			checkContact(n, timeout)
			left = timeout / staggerFraction
		}
		select {
		case <-time.After(left):
		case <-n.gone:
			return
		case <-s.ctx.Done():
			return
		}
	}
}

// stagger returns this follower's extra delay before checking, based on its position in ID order.
func stagger(n *node, timeout time.Duration, self raft.ServerID) time.Duration {
	f := n.GetConfiguration() // answered from memory
	if f.Error() != nil {
		return 0
	}
	_, leader := n.LeaderWithID()
	var ids []raft.ServerID
	for _, sv := range f.Configuration().Servers {
		if sv.Suffrage == raft.Voter && sv.ID != leader {
			ids = append(ids, sv.ID)
		}
	}
	slices.Sort(ids)
	return timeout / staggerFraction * time.Duration(max(slices.Index(ids, self), 0))
}

// checkContact forces raft to check its last contact with the leader now. It briefly lowers the
// heartbeat timeout, which triggers that check.
func checkContact(n *node, timeout time.Duration) {
	c := n.ReloadableConfig()
	c.HeartbeatTimeout = timeout - time.Millisecond
	if n.ReloadConfig(c) != nil {
		return // raft will check on its own schedule
	}
	c.HeartbeatTimeout = timeout
	_ = n.ReloadConfig(c) // restores a configuration known to be valid
}
