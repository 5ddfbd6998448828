package store

import (
	"bufio"
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

// raft applies a restore without committing it first: the leader replaces its own state and log, and only then sends the snapshot.
// If the leader fails in between, the others elect a leader that lacks the restore. The old leader then has a higher index than the
// new leader, and never follows it. Agents and secondary name servers that the old leader has served also reject the new leader's
// lower epoch and serials.
//
// A leader therefore announces each restore in the log. If a later leader finds the announcement in its state, the restore did not
// complete. That leader then restores its own state with an epoch, an index and serials above the announced ones, so that everybody
// accepts it.

// maxRestoreAttempts limits how many successive leaders try to undo an interrupted restore. Each could crash in the attempt, for
// example for lack of memory.
const maxRestoreAttempts = 6

// announceRestore commits the epoch, index and zone serials of a state that is about to be restored.
func (s *Store) announceRestore(ctx context.Context, n *node, st *state.State, index uint64) error {
	r := &state.PendingRestore{Epoch: st.Cluster().Epoch, Index: index, Serials: st.ZoneMarks(), Attempt: 1}
	if former := s.state.Cluster().Restoring; former != nil {
		r.Attempt += former.Attempt
	}
	cmd, err := s.fsm.Encode(fsm.TypeCluster, fsm.InitCluster{Restoring: r}, capability.Oldest)
	if err == nil {
		err = s.await(ctx, n, n.Apply(cmd, enqueueTimeout)) // not s.apply, which fails while restoreOwnState holds s.writes
	}
	if err != nil {
		return fault.Newf(fault.Unavailable, "nothing was restored, because the servers have not confirmed the start; try again: %v", err)
	}
	return nil
}

// withdrawRestore clears the announcement of a restore that failed before it replaced this leader's state.
func (s *Store) withdrawRestore(ctx context.Context) {
	if s.state.Cluster().Restoring == nil {
		return
	}
	ctx, cancel := context.WithTimeout(deadline.Detach(ctx), time.Second)
	defer cancel()
	_ = s.clearRestoring(ctx) // on failure, the next leader restores its own state, which changes no data
}

func (s *Store) clearRestoring(ctx context.Context) error {
	_, _, err := s.apply(ctx, fsm.TypeCluster, fsm.InitCluster{Restoring: &state.PendingRestore{}})
	return err
}

// undoRestore overrides a restore that a former leader has announced and not completed. A new leader calls it after its barrier.
func (s *Store) undoRestore(ctx context.Context, n *node) error {
	lost := s.state.Cluster().Restoring
	if lost == nil {
		return nil
	}
	s.logger.Warn("the former leader has not completed a restore; the cluster keeps the data from before it: repeat the restore")
	err := errors.New("several leaders have failed to complete it")
	if lost.Attempt < maxRestoreAttempts {
		err = s.restoreOwnState(ctx, n, lost)
	}
	if err == nil || s.clearRestoring(ctx) != nil { // clearRestoring also fails if leadership was lost
		return err
	}
	s.logger.Error("could not undo an interrupted restore, so the former leader may not follow this one; "+
		"check this server's memory and disk, and then restore a snapshot", zap.Error(err))
	return nil
}

// restoreAbove restores this leader's own state with an epoch, an index and serials above those in lost.
func (s *Store) restoreAbove(n *node, lost *state.PendingRestore) error {
	ctx, cancel := context.WithTimeout(s.ctx, restoreTimeout)
	defer cancel()
	select {
	case s.restoring <- struct{}{}:
		defer func() { <-s.restoring }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	err := s.restoreOwnState(ctx, n, lost)
	if err != nil {
		s.withdrawRestore(ctx)
	}
	return err
}

func (s *Store) restoreOwnState(ctx context.Context, n *node, lost *state.PendingRestore) error {
	s.writes.Lock() // block writes: any made after the state is copied would be acknowledged and then lost
	defer s.writes.Unlock()
	if err := s.await(ctx, n, n.Barrier(0)); err != nil {
		return err
	}
	image, _, err := s.encodeState(s.state, s.Index())
	if err != nil {
		return err
	}
	defer func() { _ = image.Close() }() // temporary; errors do not matter
	own := state.New(nil)
	if _, err := s.fsm.ReadImage(bufio.NewReaderSize(image, restoreBuffer), own); err != nil {
		return err
	}
	c := own.Cluster()
	c.Epoch = max(c.Epoch, lost.Epoch) // replaceState goes one higher
	tx := own.Begin(s.Index())
	tx.ReplaceCluster(c)
	tx.Commit()
	return s.replaceState(ctx, own, lost.Index+restoreGap, lost.Serials)
}
