package store

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"consul.internal/internal/durable"
)

// startOrWait starts raft. If the disk is full and the server has data, it serves reads without raft, and starts raft once there is
// space.
func (s *Store) startOrWait(ctx context.Context, f raftDeps, known replayResult) error {
	err := s.disk.log.ReadOnly()
	if err == nil {
		err = s.start(f, known)
	}
	if err == nil {
		s.tasks.Go(s.afterStart)
	}
	if !durable.IsFull(err) || known.last == 0 {
		return err
	}
	if isOnlyVoter(known.config, f.rc.LocalID) {
		// A sole voter commits its whole log at its next election, so apply all of it now. Reads would otherwise miss the last
		// write before a crash.
		if err := s.disk.applyRest(ctx, &known); err != nil {
			return err
		}
		s.leadership.once.Do(func() { close(s.leadership.caughtUp) })
	}
	space := s.awaitSpace(err)
	s.tasks.Go(func() { s.startWithSpace(f, known, space) })
	return nil
}

func (s *Store) awaitSpace(cause error) <-chan struct{} {
	return s.disk.log.AwaitSpace(cause, s.ctx.Done(), s.fail, s.fsm.Applied)
}

// startWithSpace waits for the space channel to close, which signals free disk space, and then starts raft. It waits again if the
// disk has filled up meanwhile.
func (s *Store) startWithSpace(f raftDeps, known replayResult, space <-chan struct{}) {
	for {
		select {
		case <-space:
		case <-s.ctx.Done():
			return
		}
		err := s.start(f, known)
		if durable.IsFull(err) {
			space = s.awaitSpace(err)
			continue
		}
		if n := s.node.Load(); n != nil && s.ctx.Err() != nil {
			err = errors.Join(err, n.stop()) // Close ran before raft was started
		}
		if err != nil {
			s.fail(err)
			return
		}
		s.afterStart()
		return
	}
}

// isOnlyVoter reports whether id is the only voter of a configuration.
func isOnlyVoter(config raft.Configuration, id raft.ServerID) (only bool) {
	for _, sv := range config.Servers {
		if sv.Suffrage != raft.Voter {
			continue
		}
		if sv.ID != id {
			return false
		}
		only = true
	}
	return only
}

// applyRest applies the entries that replay skipped because they were not known to be committed.
func (d *disk) applyRest(ctx context.Context, r *replayResult) error {
	applied := d.fsm.Applied()
	if applied >= r.last {
		return nil
	}
	err := d.readLog(ctx, applied+1, r.last, r.last, r.resumeAt.snap.Index, r)
	r.resumeAt.applied = d.fsm.Applied()
	return err
}
