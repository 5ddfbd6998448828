package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/steer"
)

// savedVerdicts keeps the lost datacenters in a file, so that an agent which restarts without its
// servers does not return to one. It implements datacenters.Verdicts.
type savedVerdicts struct {
	path  string
	log   *zap.Logger
	dirty chan struct{} // signals that the file is outdated; capacity 1

	mu   sync.Mutex
	lost map[string]time.Time // when each lost datacenter was last current
}

// readVerdicts loads the file. A damaged one costs only the verdicts.
func readVerdicts(path string, log *zap.Logger) *savedVerdicts {
	s := &savedVerdicts{path: path, log: log, dirty: make(chan struct{}, 1)}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &s.lost)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("could not read which datacenters were lost; the servers will tell", zap.String("file", path), zap.Error(err))
	}
	if err != nil || s.lost == nil {
		s.lost = map[string]time.Time{}
	}
	return s
}

func (s *savedVerdicts) Get(datacenter string) steer.Verdict {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, lost := s.lost[datacenter]
	if now := time.Now(); last.After(now) { // the clock was set back
		last = now
	}
	return steer.Verdict{Lost: lost, LastCurrent: last}
}

func (s *savedVerdicts) Put(datacenter string, v steer.Verdict) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.lost, datacenter)
	if v.Lost {
		s.lost[datacenter] = v.Since()
	}
	select {
	case s.dirty <- struct{}{}:
	default:
	}
}

// run writes the file after each change until ctx is done.
func (s *savedVerdicts) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.dirty:
		}
		s.mu.Lock()
		data, err := json.Marshal(s.lost)
		s.mu.Unlock()
		if err == nil {
			err = durable.WriteFile(s.path, data)
		}
		if err != nil {
			s.log.Warn("could not save which datacenters are lost; check the disk", zap.String("file", s.path), zap.Error(err))
		}
	}
}
