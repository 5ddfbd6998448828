package proxyprocess

import (
	"context"
	"sync/atomic"
	"time"

	"consul.internal/internal/boottime"
	"consul.internal/internal/sleep"
	"consul.internal/steer"
)

// pingInterval is the pause between two pings of the agent.
const pingInterval = beat / 2

// contact tracks when the agent last confirmed that the proxy's cached data is current. Pings are needed because the agent sends
// only changes, so a hung agent looks like an idle one.
type contact struct {
	clock     boottime.Clock
	confirmed atomic.Pointer[time.Time]
}

// begin marks the cached data as confirmed now. That is correct even for data inherited from the previous process, because such
// data carries its own age.
func (c *contact) begin(clock boottime.Clock) {
	c.clock = clock
	c.confirmed.Store(new(clock.Now()))
}

func (c *contact) last() time.Time { return *c.confirmed.Load() }

// watch pings the agent until ctx is done. The ping function blocks until the agent replies.
//
// A reply confirms the cached data as of the time the ping was sent, because the reply may have waited in the socket. When an
// unresponsive agent recovers, its replies are ignored for a second (beat), so that its pending updates arrive first.
func (c *contact) watch(ctx context.Context, ping func(context.Context)) {
	var previous, steady time.Time // send times of the last ping, and of the first ping after the last gap
	for ; ctx.Err() == nil; sleep.For(ctx, pingInterval) {
		asked := c.clock.Now()
		ping(ctx)
		if asked.Sub(previous) > steer.StaleAfter {
			steady = asked
		}
		previous = asked
		if ctx.Err() == nil && (asked.Sub(steady) > beat || asked.Sub(c.last()) <= steer.StaleAfter) {
			c.confirmed.Store(&asked)
		}
	}
}
