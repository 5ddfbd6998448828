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

// begin sets the confirmation time to now. This also suits data inherited from the previous process, which already includes its
// age.
func (c *contact) begin(clock boottime.Clock) {
	c.clock = clock
	c.confirmed.Store(new(clock.Now()))
}

func (c *contact) last() time.Time { return *c.confirmed.Load() }

// watch pings the agent until ctx is done; ping blocks until the agent replies. A reply confirms the data as of the time the ping
// was sent, because the reply may have waited in the socket. After the agent has been unresponsive, replies are ignored for one
// beat interval, so that it can send its updates first.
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
