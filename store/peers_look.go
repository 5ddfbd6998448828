package store

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/sleep"
	"consul.internal/model/lineage"
	"consul.internal/rpc"
	"consul.internal/store/transport"
)

// lookTime is how long a server with peers.json looks for a leader before it applies the file. It allows for a few join attempts,
// and for an election among servers that start together with this one.
const lookTime = 5 * time.Second

// peersLook keeps raft from starting while a server checks whether its recovery is needed, or stays out after refusing one. The
// server answers DNS from its stored state meanwhile.
type peersLook struct {
	self  lineage.Server // as its disk has it
	moved bool           // the server runs at another address than its raft configuration lists
}

var errLooking = errors.New(`this server runs no raft because of a peers.json; "consul doctor" there says what to do`)

// startUnlessRecovering starts raft. With a peers.json it returns at once, and starts raft in the background.
func (s *Store) startUnlessRecovering(ctx context.Context, f raftDeps, known replayResult) error {
	file, err := s.disk.readPeers(known, f.transport.LocalAddr())
	if err != nil {
		return err
	}
	if file == nil && s.raftFile(lineage.RefusedPeersFile) == "" {
		return s.startOrWait(ctx, f, known)
	}
	self := s.machine()
	look := &peersLook{self: lineage.Server{
		ID: self.ID, Address: self.Address, Lineage: s.lineage.replayed(known, currentTerm(f.stable)),
		Voters: voterIDs(known.config.Servers), Addresses: voterAddresses(known.config.Servers),
	}}
	look.moved = slices.ContainsFunc(known.config.Servers, func(sv raft.Server) bool {
		return string(sv.ID) == self.ID && string(sv.Address) != self.Address
	})
	s.forks.look.Store(look)
	s.tasks.Go(func() {
		err := s.awaitRecovery(look, f, known)
		if err == nil {
			err = s.startOrWait(s.ctx, f, known)
		}
		s.forks.look.Store(nil)
		if n := s.node.Load(); n != nil && s.ctx.Err() != nil {
			_ = n.stop() // Close ran before raft was started, and reports the errors of the files
		} else if err != nil && s.ctx.Err() == nil {
			s.fail(err)
		}
	})
	return nil
}

// awaitRecovery returns nil when raft may start. peers.json then exists only if it is to be applied.
func (s *Store) awaitRecovery(look *peersLook, f raftDeps, known replayResult) error {
	ctx, cancel := context.WithCancel(s.ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { f.transport.(*transport.Guard).RefuseUntil(ctx.Done(), errLooking) })
	for {
		if err := s.stayOut(); err != nil {
			return err
		}
		file, err := s.disk.readPeers(known, f.transport.LocalAddr())
		if file == nil {
			return err
		}
		s.logger.Info("this server has a peers.json, and first checks whether its cluster has a leader", zap.Duration("for", lookTime))
		witness := s.forks.findLeader(look.self, voterIDs(file.config.Servers))
		if witness == nil {
			return s.ctx.Err()
		}
		if err := s.cancelRecovery(file.path, look.moved, witness); err != nil {
			return fmt.Errorf("could not cancel the recovery although the cluster has a leader; delete %s: %w", file.path, err)
		}
	}
}

// stayOut returns when peers.json.refused does not exist.
func (s *Store) stayOut() error {
	path := s.raftFile(lineage.RefusedPeersFile)
	if path == "" {
		return nil
	}
	s.logger.Error("this server stays out of its cluster, because it has refused a recovery and may be a copy. If it is a copy, stop it. "+
		"If no other machine runs with its data, delete the file, and it rejoins", zap.String("file", path))
	for s.raftFile(lineage.RefusedPeersFile) != "" {
		if !sleep.For(s.ctx, time.Second) {
			return s.ctx.Err()
		}
	}
	return nil
}

// findLeader asks the other servers for lookTime. It returns an answer that cancels the recovery to the given voters, or nil.
func (f *Forks) findLeader(self lineage.Server, voters []string) (witness *rpc.RaftHistoryReply) {
	ctx, cancel := context.WithTimeout(f.s.ctx, lookTime)
	defer cancel()
	own := &rpc.RaftHistoryReply{ClusterID: f.s.bootstrapper.ClusterID(), Server: self}
	for {
		f.askEach(ctx, nil, own, f.everyMachine(own), func(_ string, r *rpc.RaftHistoryReply, err error) {
			if err == nil && self.CancelsRecovery(voters, r.Server) {
				witness = r
				cancel()
			}
		})
		if !sleep.For(ctx, startInterval) {
			return witness
		}
	}
}

// cancelRecovery removes peers.json. A server that has moved renames it instead, and so stays out.
func (s *Store) cancelRecovery(path string, moved bool, witness *rpc.RaftHistoryReply) error {
	s.logger.Warn("this server cancels its recovery and keeps its data, because the cluster has a leader. "+
		"To recover all the same, first stop the other servers", zap.String("file", path),
		zap.String("server", witness.Report.Node), zap.String("address", witness.Server.Address))
	if moved {
		return durable.Rename(path, filepath.Join(s.disk.dir, lineage.RefusedPeersFile))
	}
	return durable.Remove(path)
}
