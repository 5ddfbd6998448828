package gossip

import (
	"time"

	"github.com/hashicorp/serf/serf"
)

// TagReconnect is the tag that says how long to remember a member after it fails, for example
// "15m0s". It overrides Config.ReconnectTimeout.
const TagReconnect = "rc_tm"

// reconnectTimeouts tells serf when to forget each member.
type reconnectTimeouts struct{ evicted *evictions }

var _ serf.ReconnectTimeoutOverrider = reconnectTimeouts{}

// ReconnectTimeout returns how long serf remembers m. A failed member can override the pool's timeout with a valid TagReconnect. A
// member that left always gets the pool's timeout, so that delayed messages do not bring the member back.
// An evicted member is forgotten at once.
func (r reconnectTimeouts) ReconnectTimeout(m *serf.Member, otherwise time.Duration) time.Duration {
	if r.evicted.has(m.Name) {
		return 0
	}
	if m.Status != serf.StatusFailed {
		return otherwise
	}
	if d, err := time.ParseDuration(m.Tags[TagReconnect]); err == nil && d > 0 {
		return d
	}
	return otherwise
}
