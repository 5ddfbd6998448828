package push

import (
	"net"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
)

// These errors end a session with a peer whose release is too old. Their kind makes the agent try another server.
var (
	// ErrOldAgent is the server's answer to an agent that is too old.
	ErrOldAgent = fault.Newf(fault.Unavailable, "the agent runs release 0.2.0 or older, which gets no names from this server: "+
		"upgrade the agent")
	// ErrOldServer is the agent's error for a server that is too old.
	ErrOldServer = fault.Newf(fault.Unavailable, "the server runs release 0.2.0 or older, which cannot send names to this agent: "+
		"upgrade the server")
)

// warnOldAgent logs the refusal of an agent that is too old, at most once a minute.
func (s *Server) warnOldAgent(from net.Addr) {
	if s.oldAgentLog.Allow(time.Minute) {
		s.deps.Logger.Warn("an agent runs an unsupported release", zap.Stringer("from", from), zap.Error(ErrOldAgent))
	}
}
