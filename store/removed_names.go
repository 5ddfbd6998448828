package store

import (
	"errors"
	"io/fs"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/sleep"
)

// removalsPause is the time between two writes of the removed names, or of the record of health.
const removalsPause = 2 * time.Second

// loadRemovals restores the removed names after the replay, which does not record removals. Raft must not be running yet.
func (s *Store) loadRemovals() {
	files := removalFiles{dir: s.cfg.DataDir}
	saved, err := files.read()
	switch {
	case err == nil:
		s.state.History().Removals().Load(saved)
		s.state.ReconcileRemovals()
	case !errors.Is(err, fs.ErrNotExist):
		s.logger.Warn("could not read the recently removed names, so this server does not report removals from before its start; "+
			"the next removal replaces the file", zap.String("file", files.path()), zap.Error(err))
	}
}

// saveRemovals keeps the files of the removed names up to date until raft has stopped.
func (s *Store) saveRemovals() {
	removals, files := s.state.History().Removals(), removalFiles{dir: s.cfg.DataDir}
	s.keepSaved("the recently removed names", files.path(), removals.Changed(), func(last bool) error {
		if last && len(removals.Changed()) == 0 && files.edits == 0 {
			return nil
		}
		if last {
			files.size = 0 // a release without the journal may open the directory next
		}
		return files.write(removals.Save())
	})
}

// keepSaved calls save after each change, at most every removalsPause, and a last time when raft has stopped.
func (s *Store) keepSaved(what, path string, changed <-chan struct{}, save func(last bool) error) {
	for stopped, failing := false, false; !stopped; {
		select {
		case <-changed:
		case <-durable.RetryTimer(failing):
		case <-s.stopped:
			stopped = true
		}
		err := save(stopped)
		if err != nil && !failing {
			s.logger.Warn("could not save "+what+", so a restart makes this server forget them; check the disk of data_dir",
				zap.String("file", path), zap.Error(err))
		}
		failing = err != nil
		sleep.For(s.ctx, removalsPause)
	}
}
