package federation

import (
	"errors"

	"consul.internal/model/capability"
	"go.uber.org/zap"
)

var errUnsupported = errors.New("the server runs release 0.1.0, which cannot send names to this agent: " +
	"upgrade it to 0.2.0 or 0.3.0 first, and then to this release")

// isUnsupported reports whether gossip shows the server to be more than two releases behind.
func (sv Server) isUnsupported() bool { return sv.Level == capability.First }

// warnUnsupported logs each server of an unsupported release once. A failed session is only a debug line, and the servers
// of one datacenter need no sessions at each other. The caller holds r.mu.
func (r *Router) warnUnsupported(servers []Server) {
	logged := r.unsupported
	r.unsupported = map[string]bool{}
	for _, sv := range servers {
		if !sv.isUnsupported() {
			continue
		}
		r.unsupported[sv.ID] = true
		if !logged[sv.ID] {
			r.deps.Logger.Warn("a server runs an unsupported release",
				zap.String("server", sv.Name), zap.String("datacenter", sv.Datacenter), zap.Error(errUnsupported))
		}
	}
}
