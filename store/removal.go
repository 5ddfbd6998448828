package store

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/lineage"
)

// RemoveServer removes a server from the cluster. It returns fault.NotFound for an unknown one. The remaining voters that answer
// are always a majority; see keepMajority.
//
// A leader never removes itself. If no follower got that entry, this server would have the longest log and no right to be elected, and
// a voter that needs its vote could never win. It transfers leadership instead, and returns fault.NotLeader so that the call is retried.
func (m Members) RemoveServer(ctx context.Context, id string) error {
	n, servers, end, err := m.beginChange(ctx)
	if err != nil {
		return err
	}
	defer end()
	if voters, _ := m.successors(servers, ""); id == m.s.cfg.NodeID && len(voters) > 0 { // raft refuses to remove the last voter
		if err := m.TransferLeadership(ctx, ""); err != nil {
			return fmt.Errorf("server %s is the leader, and is removed only after another has taken over: %w", id, err)
		}
		return m.s.notLeader()
	}
	i := slices.IndexFunc(servers, func(sv raft.Server) bool { return string(sv.ID) == id })
	if i < 0 {
		return fault.Newf(fault.NotFound, "id %q was not found in the Raft configuration", id)
	}
	if servers[i].Suffrage == raft.Voter && id != m.s.cfg.NodeID {
		if err := m.keepMajority(ctx, n, votersOf(servers), servers[i].ID); err != nil {
			return err
		}
	}
	return m.awaitChange(ctx, n, n.RemoveServer(servers[i].ID, 0, 0))
}

// keepMajority prepares the removal of the voter leaving. It returns nil once a majority of the other voters answers.
//
// If the leaving voter is part of a bare majority, such as two of three, keepMajority first removes a voter that is silent. One is
// always enough. A refusal would not do, because a server that leaves stops anyway, and a stolen one must be revoked now. The silent
// server joins again when it returns.
func (m Members) keepMajority(ctx context.Context, n *node, voters []raft.Server, leaving raft.ServerID) error {
	staying := without(voters, leaving)
	answer, err := m.pollVoters(ctx, n, staying, leaving)
	if err != nil {
		return err
	}
	silent := slices.IndexFunc(staying, func(sv raft.Server) bool { return !answer(sv) })
	switch {
	case answer(staying...):
		return nil
	case !answer(voters...):
		return m.s.notLeader() // raft is about to depose this server
	}
	m.s.logger.Warn("removing a silent voter from raft, because the removal of another server would break the quorum; "+
		"it joins again when it returns", zap.String("id", string(staying[silent].ID)), zap.String("leaving", string(leaving)))
	return m.awaitChange(ctx, n, n.RemoveServer(staying[silent].ID, 0, 0))
}

// pollVoters waits a short time for a majority of the voters that stay. answer then reports whether a majority of some servers has
// answered. Only heartbeats that are sent from now on count, because gossip lists a dead server as alive for seconds.
func (m Members) pollVoters(ctx context.Context, n *node, staying []raft.Server,
	leaving raft.ServerID) (answer func(...raft.Server) bool, err error) {
	term, began := n.CurrentTerm(), m.s.deps.Clock.Now()
	answer = func(servers ...raft.Server) bool { return m.s.lease.confirmed(servers, term, began) }
	for deadline := time.Now().Add(2 * n.deps.rc.HeartbeatTimeout); !answer(staying...) && time.Now().Before(deadline); {
		if !sleep.For(ctx, catchUpInterval) {
			return nil, fault.Newf(fault.Unavailable, "server %s was not removed, because the other voters have not answered yet; try again", leaving)
		}
	}
	return answer, nil
}

func without(servers []raft.Server, id raft.ServerID) []raft.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(sv raft.Server) bool { return sv.ID == id })
}

// Answers reports whether another raft server acknowledges this leader's heartbeats, or answers under its ID at its address in raft.
func (m Members) Answers(ctx context.Context, id string) bool {
	n, servers, err := m.requireLeader(ctx)
	i := slices.IndexFunc(servers, func(sv raft.Server) bool { return string(sv.ID) == id })
	if err != nil || i < 0 {
		return false
	}
	if !slices.Contains(m.s.SilentFollowers(0), id) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, foreignTimeout)
	defer cancel()
	_, err = m.s.forks.ask(ctx, n, m.s.forks.describe(n), lineage.Machine{ID: id, Address: string(servers[i].Address)})
	return err == nil
}

// RemoveSilent is like RemoveServer for a follower that has acknowledged no heartbeat for d. It returns fault.Conflict if the follower
// has, or if the other voters lack a majority. Unlike RemoveServer, it never removes a second voter.
func (m Members) RemoveSilent(ctx context.Context, id string, d time.Duration) error {
	n, servers, end, err := m.beginChange(ctx)
	if err != nil {
		return err
	}
	defer end()
	staying := without(votersOf(servers), raft.ServerID(id))
	answer, err := m.pollVoters(ctx, n, staying, raft.ServerID(id))
	switch {
	case err != nil:
		return err
	case !answer(staying...):
		return fault.Newf(fault.Conflict, "server %s was not removed, because too few of the other voters answer", id)
	case !slices.Contains(m.s.SilentFollowers(d), id):
		return fault.Newf(fault.Conflict, "server %s was not removed, because it is no silent follower", id)
	}
	return m.awaitChange(ctx, n, n.RemoveServer(raft.ServerID(id), 0, 0))
}

// RemovePeer removes the server with the given ID or, if id is empty, the given address.
func (m Members) RemovePeer(ctx context.Context, id, addr string) error {
	if id != "" {
		return m.RemoveServer(ctx, id)
	}
	_, servers, err := m.requireLeader(ctx)
	if err != nil {
		return err
	}
	for _, sv := range servers {
		if string(sv.Address) == addr {
			return m.RemoveServer(ctx, string(sv.ID))
		}
	}
	return fault.Newf(fault.NotFound, "address %q was not found in the Raft configuration", addr)
}
