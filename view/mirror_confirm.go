package view

import (
	"sync/atomic"
	"time"
)

// confirmer decides whether to check with a server when a name is missing from the name index,
// in case it was just registered. Lookups over the rate limit, and repeats of a recently checked
// name, are answered from the index alone. It is lock-free.
type confirmer struct {
	limit    int           // maximum checks per second; 0 disables checks
	pause    time.Duration // minimum interval between checks of the same name
	disabled atomic.Bool   // set when the name index is always current, making checks unnecessary
	second   atomic.Int64
	asked    atomic.Int64 // number of checks made in the current second
	recent   [256]struct{ hash, second atomic.Uint64 }
}

// mayAsk reports whether the name with the given hash may be checked with a server now.
func (c *confirmer) mayAsk(hash uint64, now time.Time) bool {
	if c.limit == 0 || c.disabled.Load() || (c.second.Load() == now.Unix() && c.asked.Load() >= int64(c.limit)) {
		return false
	}
	r := &c.recent[hash%uint64(len(c.recent))]
	return r.hash.Load() != hash || now.Unix()-int64(r.second.Load()) >= int64(c.pause/time.Second)
}

// note records a check of the name with the given hash.
func (c *confirmer) note(hash uint64, now time.Time) {
	if c.second.Swap(now.Unix()) != now.Unix() {
		c.asked.Store(0)
	}
	c.asked.Add(1)
	r := &c.recent[hash%uint64(len(c.recent))]
	r.hash.Store(hash)
	r.second.Store(uint64(now.Unix()))
}
