package push

import (
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	release "consul.internal/internal/version"
)

// These errors end a session with a peer whose release is too old. Their kind makes the agent try another server.
var (
	// ErrOldAgent is the server's answer to an agent that is too old.
	ErrOldAgent = fault.Newf(fault.Unavailable, "the agent is too old to get names from this server: %s", release.UpgradeAdvice)
	// ErrOldServer is the agent's error for a server that is too old.
	ErrOldServer = fault.Newf(fault.Unavailable, "the server is too old for this agent: %s", release.UpgradeAdvice)
)

// checkRelease refuses a client agent that asks for no stamps, because its release may ignore parts of the names. Its DNS then turns
// stale. A server that speaks the protocol is never refused, because it would count this datacenter as lost, and move the
// traffic of all its client agents away.
func (c *conn) checkRelease(h hello) error {
	if h.Version >= minVersion && (h.Stamps || h.Shared) {
		return nil
	}
	if s := c.server; s.oldAgentLog.Allow(time.Minute) {
		s.deps.Logger.Warn("an agent runs an unsupported release",
			zap.String("node", fmt.Sprintf("%.128s", h.Node)), zap.Stringer("from", c.RemoteAddr()), zap.Error(ErrOldAgent))
	}
	return errors.Join(ErrOldAgent, c.answerHello(answerOf(ErrOldAgent)))
}
