package saved

import (
	"time"

	"go.uber.org/zap"

	"consul.internal/steer"
)

// Verdicts records in a file which datacenters are lost. An agent that restarts while its servers are unreachable thus does not
// send traffic back to a lost datacenter. It implements datacenters.Verdicts.
type Verdicts struct {
	*small[time.Time] // when each lost datacenter was last current
}

// ReadVerdicts loads the list of lost datacenters from path. A damaged file is logged and treated as empty.
func ReadVerdicts(path string, log *zap.Logger) *Verdicts {
	return &Verdicts{readSmall[time.Time](path, "which datacenters are lost", "the servers will report them", log)}
}

// Get returns whether a datacenter is recorded as lost and, if so, when it was last current.
func (s *Verdicts) Get(datacenter string) steer.Verdict {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, lost := s.values[datacenter]
	return steer.Verdict{Lost: lost, LastCurrent: last}
}

// Put records whether a datacenter is lost. It does not wait for the disk.
func (s *Verdicts) Put(datacenter string, v steer.Verdict) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.values, datacenter)
	if v.Lost {
		s.values[datacenter] = v.Since()
	}
	s.noteChange()
}
