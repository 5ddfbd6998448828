package saved

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	"consul.internal/internal/durable"
	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"go.uber.org/zap"
)

// small keeps a small map in memory, and as JSON in a file.
type small[V any] struct {
	path    string
	what    string // the content, for log lines
	log     *zap.Logger
	dirty   chan struct{} // signals that the file is outdated; capacity 1
	changes atomic.Uint64
	written atomic.Uint64 // the value of changes that the file has

	mu     sync.Mutex
	values map[string]V
}

// readSmall loads a file. A damaged file is logged and treated as empty. With an empty path nothing is saved.
func readSmall[V any](path, what, remedy string, log *zap.Logger) *small[V] {
	s := &small[V]{path: path, what: what, log: log, dirty: make(chan struct{}, 1)}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &s.values)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("could not read "+what+"; "+remedy, zap.String("file", path), zap.Error(err))
	}
	if err != nil || s.values == nil {
		s.values = map[string]V{}
	}
	return s
}

// noteChange schedules a write. The caller holds mu.
func (s *small[V]) noteChange() {
	if s.path != "" {
		s.changes.Add(1)
		notify.Signal(s.dirty)
	}
}

// Sync is like Store.Sync.
func (s *small[V]) Sync(ctx context.Context) bool {
	want := s.changes.Load()
	if s.written.Load() < want {
		notify.Signal(s.dirty) // do not wait for the retry of a failed write
	}
	return sleep.Poll(ctx, func() bool { return s.written.Load() >= want })
}

// Run writes the file after each change until ctx is done. It repeats a failed write.
func (s *small[V]) Run(ctx context.Context) {
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-s.dirty:
		case <-durable.RetryTimer(failing):
		}
		err := s.write()
		if err != nil && !failing {
			s.log.Warn("could not save "+s.what+"; check the disk", zap.String("file", s.path), zap.Error(err))
		}
		failing = err != nil
	}
}

func (s *small[V]) write() error {
	s.mu.Lock()
	changes := s.changes.Load()
	data, err := json.Marshal(s.values)
	s.mu.Unlock()
	if err != nil || changes == s.written.Load() {
		return err
	}
	if err := durable.WriteFile(s.path, data); err != nil {
		return err
	}
	s.written.Store(changes)
	return nil
}
