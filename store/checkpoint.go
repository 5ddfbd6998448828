package store

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"consul.internal/rpc"
	"consul.internal/store/checkpoint"
	"consul.internal/store/fsm"
)

// Comparer returns the component that detects state divergence between servers.
func (s *Store) Comparer() *checkpoint.Comparer { return s.comparer }

func newComparer(s *Store) *checkpoint.Comparer {
	c := checkpoint.New(checkpoint.Deps{
		Self: s.cfg.NodeID, Logger: s.logger, Context: s.ctx, Run: s.tasks.Go, Sum: s.fsm.Sum,
		Propose: func(ctx context.Context, c fsm.Checkpoint) (uint64, error) {
			_, index, err := s.apply(ctx, fsm.TypeCheckpoint, c)
			return index, err
		},
		Servers: func(ctx context.Context) ([]*rpc.RaftServer, error) {
			out, err := s.Members().Configuration(ctx)
			if err != nil {
				return nil, err
			}
			return out.Servers, nil
		},
		Ask: s.deps.Peers.Sum, Transfer: s.Members().TransferLeadership, Repair: s.refetchState,
	})
	s.fsm.OnCheckpoint(c.OnCheckpoint)
	s.RunLeader(c.Run)
	return c
}

// refetchState discards this server's state and fetches it again from the other servers. Meanwhile
// the feed keeps serving the old state, so that DNS queries are still answered.
func (s *Store) refetchState(index uint64) error {
	_, err := s.resignVote(s.ClusterID(), "the state of this server differs from that of the others", func() {})
	if err == nil {
		on := s.node.Load().deps
		on.hideUntil = index
		err = s.bootstrapper.reset(s.ctx, on, nil)
	}
	if err != nil {
		err = fmt.Errorf("this server's state differs from that of the others, and could not be replaced: %w", err)
		if s.ctx.Err() == nil {
			s.fail(err)
		}
		return err
	}
	s.logger.Info("discarded this server's state, which differed from the majority's; "+
		"this server copies the state from the others", zap.Uint64("index", index))
	return nil
}
