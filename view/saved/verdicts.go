package saved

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
	"consul.internal/internal/notify"
	"consul.internal/steer"
)

// Verdicts records in a file which datacenters are lost. An agent that restarts while its servers are unreachable thus does not
// send traffic back to a lost datacenter. It implements datacenters.Verdicts.
type Verdicts struct {
	path  string
	log   *zap.Logger
	dirty chan struct{} // signals that the file is outdated; capacity 1

	mu   sync.Mutex
	lost map[string]time.Time // when each lost datacenter was last current
}

// ReadVerdicts loads the list of lost datacenters from path. A damaged file is logged and treated as empty.
func ReadVerdicts(path string, log *zap.Logger) *Verdicts {
	s := &Verdicts{path: path, log: log, dirty: make(chan struct{}, 1)}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &s.lost)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("could not read which datacenters were lost; the servers will report them", zap.String("file", path), zap.Error(err))
	}
	if err != nil || s.lost == nil {
		s.lost = map[string]time.Time{}
	}
	return s
}

// Get returns whether a datacenter is recorded as lost and, if so, when it was last current.
func (s *Verdicts) Get(datacenter string) steer.Verdict {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, lost := s.lost[datacenter]
	return steer.Verdict{Lost: lost, LastCurrent: last}
}

// Put records whether a datacenter is lost. It does not wait for the disk.
func (s *Verdicts) Put(datacenter string, v steer.Verdict) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.lost, datacenter)
	if v.Lost {
		s.lost[datacenter] = v.Since()
	}
	notify.Signal(s.dirty)
}

// Run writes the file after each change until ctx is done. It repeats a failed write.
func (s *Verdicts) Run(ctx context.Context) {
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-s.dirty:
		case <-durable.RetryTimer(failing):
		}
		s.mu.Lock()
		data, err := json.Marshal(s.lost)
		s.mu.Unlock()
		if err == nil {
			err = durable.WriteFile(s.path, data)
		}
		if err != nil && !failing {
			s.log.Warn("could not save which datacenters are lost; check the disk", zap.String("file", s.path), zap.Error(err))
		}
		failing = err != nil
	}
}
