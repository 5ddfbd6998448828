package federation

import (
	"consul.internal/rpc/push"
	"go.uber.org/zap"
)

// warnUnsupported logs one warning for each server that runs an unsupported release. The problem would otherwise go unnoticed:
// failed sessions are logged only at debug level, and servers of the same datacenter need no sessions with each other. The caller
// holds r.mu.
func (r *Router) warnUnsupported(servers []Server) {
	logged := r.unsupported
	r.unsupported = map[string]bool{}
	for _, sv := range servers {
		if !sv.Level.IsUnsupported() {
			continue
		}
		r.unsupported[sv.ID] = true
		if !logged[sv.ID] {
			r.deps.Logger.Warn("a server runs an unsupported release",
				zap.String("server", sv.Name), zap.String("datacenter", sv.Datacenter), zap.Error(push.ErrOldServer))
		}
	}
}
