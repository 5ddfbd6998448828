package push

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	release "consul.internal/internal/version"
)

// These errors end a session with a peer whose release is too old. Their kind makes the agent try another server.
var (
	// ErrOldAgent is the server's answer to an agent that is too old.
	ErrOldAgent = fault.Newf(fault.Unavailable, "the agent is too old to get names from this server: %s", release.UpgradeAdvice)
	// ErrOldServer is the agent's error for a server that is too old.
	ErrOldServer = fault.Newf(fault.Unavailable, "the server is too old for this agent: %s", release.UpgradeAdvice)
)

// releaseInterval is the time between two checks of a connected agent's release.
const releaseInterval = 2 * time.Second

// checkRelease refuses an agent that would ignore parts of the names. Its DNS then turns stale. A server that speaks the protocol is
// never refused, because it would count this datacenter as lost, and move the traffic of all its client agents away.
func (c *conn) checkRelease(ctx context.Context, h hello) error {
	if h.Version >= minVersion && (h.Stamps || h.Shared || c.admitsBuild(ctx, h.Node)) {
		return nil
	}
	if s := c.server; s.oldAgentLog.Allow(time.Minute) {
		s.deps.Logger.Warn("an agent runs an unsupported release",
			zap.String("node", fmt.Sprintf("%.128s", h.Node)), zap.Stringer("from", c.RemoteAddr()), zap.Error(ErrOldAgent))
	}
	return errors.Join(ErrOldAgent, c.answerHello(answerOf(ErrOldAgent)))
}

// admitsBuild decides on the releases before 0.6.0, which all send the same hello. Gossip may bring the agent's build tag only later, and
// the connection is then closed. It goes with the support for release 0.5.0.
func (c *conn) admitsBuild(ctx context.Context, node string) bool {
	tooOld := c.server.deps.TooOld
	if tooOld == nil {
		return true
	}
	if tooOld(node) {
		return false
	}
	c.server.wg.Go(func() {
		for sleep.For(ctx, releaseInterval) {
			if tooOld(node) {
				_ = c.Close() // the agent connects again, and learns the reason
			}
		}
	})
	return true
}
