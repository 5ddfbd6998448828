package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/rpc"
	"consul.internal/store/disklog"
)

const (
	// demoteRetry is the pause between requests to the leader, which may be repairing another
	// server.
	demoteRetry = time.Second
	// demoteTimeout is the timeout for one demotion request.
	demoteTimeout = 5 * time.Second
	// demoteWarnInterval is how often a stalled repair logs what it is waiting for.
	demoteWarnInterval = time.Minute
	// salvagedFile is empty. It exists from serveSalvaged until the damaged data are deleted.
	salvagedFile = "salvaged"
)

// repair starts repairing a server whose data is corrupt. A lone server cannot repair itself, so the
// error is returned, with instructions for the operator. Any other server first has itself demoted to
// a non-voter, because a voter that has lost acknowledged entries could make the whole cluster lose
// them. It then deletes its data and rejoins as a new server.
func (s *Store) repair(f raftDeps, damage error) error {
	if !disklog.IsDamage(damage) {
		return damage
	}
	m, known := readSavedMembers(s.disk.dir)
	if (known && m.others(s.cfg.NodeID) == 0) || (!known && s.cfg.Expect <= 1) {
		return damage
	}
	s.logger.Error("the raft data of this server are damaged. "+
		"It gives up its vote, deletes them and copies the state from the other servers", zap.Error(damage))
	if s.raftFile(salvagedFile) != "" {
		s.state.ReleaseFeed()
	}
	s.tasks.Go(func() {
		if err := s.refetch(f, m.ClusterID); err != nil && s.ctx.Err() == nil {
			s.fail(errors.Join(damage, err))
		}
	})
	return nil
}

// others returns the number of servers other than self.
func (m savedMembers) others(self string) int {
	n := 0
	for _, sv := range m.Servers {
		if string(sv.ID) != self {
			n++
		}
	}
	return n
}

// refetch replaces the damaged data. What could be read is older than this server's earlier answers, so the views get it only if the
// repair cannot begin at once (G2). Otherwise they wait for the leader's state.
func (s *Store) refetch(f raftDeps, cluster string) error {
	if err := s.disk.closeLog(); err != nil {
		s.logger.Warn("could not close the damaged raft log; the repair goes on and deletes it",
			zap.String("directory", s.disk.dir), zap.Error(err))
	}
	applied, err := s.resignVote(cluster, "this server's data are damaged", sync.OnceFunc(s.serveSalvaged))
	if err != nil {
		return err
	}
	if err := s.disk.wipe(); err != nil {
		return fmt.Errorf("could not delete the damaged raft data of this server: %w", err)
	}
	f.hideUntil = cmp.Or(applied, s.Index())
	if err := s.rejoinAsNew(f); err != nil {
		return err
	}
	s.logger.Info("deleted the damaged raft data; this server copies the state from the others", zap.String("directory", s.disk.dir))
	if n := s.node.Load(); s.ctx.Err() != nil {
		return n.stop() // Close ran before raft was started
	}
	return nil
}

// serveSalvaged gives the views what could be read of the damaged data. After a restart they get it at once, because the server has
// already answered from it (G2).
func (s *Store) serveSalvaged() {
	if err := durable.WriteFile(filepath.Join(s.disk.dir, salvagedFile), nil); err != nil {
		s.logger.Warn("could not note that DNS answers come from the damaged raft data; after a restart they begin a few seconds late",
			zap.String("directory", s.disk.dir), zap.Error(err))
	}
	s.state.ReleaseFeed()
}

// resignVote asks the leader to demote this server to a non-voter, retrying until the leader agrees.
// It returns RaftDemoteReply.Applied. After each failed attempt it calls delayed, and may log the reason what.
func (s *Store) resignVote(cluster, what string, delayed func()) (uint64, error) {
	in := &rpc.RaftDemoteRequest{ID: s.cfg.NodeID, Address: string(s.deps.Transport.LocalAddr()), ClusterID: cluster}
	dir := ""
	if s.disk != nil {
		dir = s.disk.dir
	}
	var warning logx.Throttle
	for {
		ctx, cancel := context.WithTimeout(s.ctx, demoteTimeout)
		if s.IsLeader() { // a leader cannot demote itself
			_ = s.Members().TransferLeadership(ctx, "") // Retrying is safe: TransferLeadership calls raft only once a voter has caught up.
		}
		out, err := s.deps.Demote(ctx, in)
		cancel()
		if err == nil && out.Granted {
			return out.Applied, nil
		}
		delayed()
		if warning.Allow(demoteWarnInterval) {
			why := ""
			if err == nil {
				why = out.Reason
			}
			s.logger.Warn(what+
				". It waits for the leader to take its vote. If there is no leader, start the other servers; "+
				"if they are lost, restore the raft directory from a backup",
				zap.String("directory", dir), zap.String("reason", why), zap.Error(err))
		}
		select {
		case <-time.After(demoteRetry):
		case <-s.ctx.Done():
			return 0, s.ctx.Err()
		}
	}
}

// rejoinAsNew starts raft with no data and with bootstrapping disabled, so that this server waits for
// the leader to add it.
func (s *Store) rejoinAsNew(f raftDeps) error {
	s.cfg.Bootstrap, s.cfg.Expect = false, 0
	f.hideReset(s)
	if err := s.fsm.Reset(); err != nil {
		return err
	}
	known, err := s.disk.open(s.ctx)
	f.hideReset(s)
	if err == nil {
		err = s.bootstrapper.load(s.disk.dir)
	}
	if err != nil {
		return err
	}
	return s.start(f.withDisk(s.disk), known)
}

// hideReset pauses the change feed, so that views do not see a running server's temporarily empty state. disk.open resumes the
// feed, so hideReset must be called again afterwards.
func (f raftDeps) hideReset(s *Store) {
	if f.hideUntil > 0 {
		s.fsm.HoldFeed(f.hideUntil)
	}
}

// wipeExceptions are the files that wipe keeps. The list of members and the record of a dropped history prevent this server from
// bootstrapping a cluster of its own if it stops before the repair is complete.
var wipeExceptions = [...]string{"lock", membersFile, peersInfo, droppedFile, redundantFile}

// wipe deletes all data except wipeExceptions.
func (d *disk) wipe() error {
	entries, err := os.ReadDir(d.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		keep := false
		for _, name := range wipeExceptions {
			keep = keep || e.Name() == name
		}
		if keep {
			continue
		}
		path := filepath.Join(d.dir, e.Name())
		if e.IsDir() {
			err = os.RemoveAll(path)
		} else {
			err = durable.Remove(path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DemoteDamaged handles a damaged server's request to become a non-voter. It runs on the leader and
// demotes only one voter at a time, because the cluster cannot spare a second.
func (m Members) DemoteDamaged(ctx context.Context, in *rpc.RaftDemoteRequest) (*rpc.RaftDemoteReply, error) {
	n, servers, end, err := m.beginChange(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	refuse := func(format string, args ...any) (*rpc.RaftDemoteReply, error) {
		return &rpc.RaftDemoteReply{Reason: fmt.Sprintf(format, args...)}, nil
	}
	if id := m.s.ClusterID(); in.ClusterID != "" && in.ClusterID != id {
		return refuse("the damaged server belonged to cluster %s, but this is cluster %s", in.ClusterID, id)
	}
	if in.ID == m.s.cfg.NodeID {
		return nil, fault.Newf(fault.Conflict,
			"server %s leads the cluster, but another server with the same ID asks to give up its vote: "+
				"two servers must not share a node ID", in.ID)
	}
	if !slices.ContainsFunc(servers, func(sv raft.Server) bool { return string(sv.ID) == in.ID && sv.Suffrage == raft.Voter }) {
		return &rpc.RaftDemoteReply{Granted: true, Applied: m.s.Index()}, nil // not a voter, so there is nothing to demote
	}
	voters := 0
	for _, sv := range servers {
		switch {
		case sv.Suffrage == raft.Voter:
			voters++
		case !m.s.deps.isNonVoter(string(sv.ID)):
			return refuse("server %s is still catching up; only one server is repaired at a time", sv.ID)
		}
	}
	h, err := m.s.autopilot.Health()
	if err != nil {
		return nil, err
	}
	healthy := 0
	for _, sv := range h.Servers {
		if sv.Voter && sv.Healthy && sv.ID != in.ID {
			healthy++
		}
	}
	if healthy < (voters-1)/2+1 {
		return refuse("only %d of the other %d servers are healthy", healthy, voters-1)
	}
	if err := m.awaitChange(ctx, n, n.DemoteVoter(raft.ServerID(in.ID), 0, 0)); err != nil {
		return nil, err
	}
	return &rpc.RaftDemoteReply{Granted: true, Applied: m.s.Index()}, nil
}
