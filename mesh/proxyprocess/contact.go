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

// contact tracks when the agent last kept the answers up to date. The agent sends only changes, so its silence shows nothing.
type contact struct {
	clock     boottime.Clock
	confirmed atomic.Pointer[time.Time]
}

// begin counts the answers of a predecessor as confirmed now, because they have their age in them.
func (c *contact) begin(clock boottime.Clock) {
	c.clock = clock
	c.confirmed.Store(new(clock.Now()))
}

func (c *contact) last() time.Time { return *c.confirmed.Load() }

// watch calls ping, which waits for the agent's reply, until ctx is done. A reply confirms the time of its request, because it may
// have waited in the socket. After a silence, replies count only once the agent has had a beat to revise its answers.
func (c *contact) watch(ctx context.Context, ping func(context.Context)) {
	var previous, steady time.Time // the last request, and the first one since the last silence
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
