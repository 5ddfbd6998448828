package wire

import (
	"errors"
	"io"
	"maps"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"
)

const (
	// refusalPeriod is the minimum time between two log lines about the same refusal. Agents dial several times a second.
	refusalPeriod = time.Minute
	// maxRefusals limits the refusals that are remembered to suppress repeated log lines. Further refusals are throttled only by
	// logLimit.
	maxRefusals = 1024
)

// refusal is the key by which log lines about refused connections are deduplicated.
type refusal struct {
	host  string
	cause string // "" if the connection has stalled or broken
}

// refusals remembers when each refusal was last logged.
type refusals struct {
	mu     sync.Mutex
	logged map[refusal]time.Time
}

// due reports whether r is to be logged now.
func (s *refusals) due(r refusal) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at, ok := s.logged[r]; ok && time.Since(at) < refusalPeriod {
		return false
	}
	if s.logged == nil {
		s.logged = map[refusal]time.Time{}
	}
	maps.DeleteFunc(s.logged, func(_ refusal, at time.Time) bool { return time.Since(at) >= refusalPeriod })
	if len(s.logged) < maxRefusals {
		s.logged[r] = time.Now()
	}
	return true
}

// logRefused logs why a connection was closed. Repeats for the same host and cause within refusalPeriod are logged at debug level.
func (m *Mux) logRefused(from net.Addr, err error) {
	var r refusal
	r.host, _, _ = net.SplitHostPort(from.String())
	if !broken(err) {
		r.cause = err.Error()
		r.cause = r.cause[:min(len(r.cause), 256)] + "." // the concatenation copies, so a long error text is not retained
	}
	level := zap.DebugLevel
	if m.refusals.due(r) {
		level = zap.WarnLevel
	}
	m.log.Log(level, "Connection refused", zap.Stringer("from", from), zap.Error(err))
}

// broken reports whether err means that a connection has ended or timed out. The text of such errors varies and includes the peer's
// port, so it is useless for deduplication.
func broken(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op == "read" || op.Op == "write" // TLS reports its alerts as other operations
	}
	timeout, _ := errors.AsType[net.Error](err)
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || (timeout != nil && timeout.Timeout())
}
