package store

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/sleep"
	"consul.internal/model/history"
)

// removalsPause is the time between two writes of removals.json, which can grow to several megabytes after a flood of removals.
const removalsPause = 2 * time.Second

func (s *Store) removalsPath() string { return filepath.Join(s.cfg.DataDir, "removals.json") }

// loadRemovals restores the removed names after the replay, which does not record removals. Raft must not be running yet.
func (s *Store) loadRemovals() {
	var saved history.SavedRemovals
	text, err := os.ReadFile(s.removalsPath())
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	switch {
	case err == nil:
		s.state.History().Removals().Load(saved)
		s.state.ReconcileRemovals()
	case !errors.Is(err, fs.ErrNotExist):
		s.logger.Warn("could not read the recently removed names, so this server does not report removals from before its start; "+
			"the next removal replaces the file", zap.String("file", s.removalsPath()), zap.Error(err))
	}
}

// saveRemovals keeps removals.json up to date until raft has stopped.
func (s *Store) saveRemovals() {
	removals, failing := s.state.History().Removals(), false
	for {
		select {
		case <-removals.Changed():
		case <-durable.RetryTimer(failing):
		case <-s.stopped:
			select {
			case <-removals.Changed():
			default:
				return
			}
		}
		text, err := json.Marshal(removals.Save())
		if err == nil {
			err = durable.WriteFile(s.removalsPath(), text)
		}
		if err != nil && !failing {
			s.logger.Warn("could not save the recently removed names, so a restart makes this server forget them; check the disk of data_dir",
				zap.String("file", s.removalsPath()), zap.Error(err))
		}
		failing = err != nil
		sleep.For(s.ctx, removalsPause)
	}
}
