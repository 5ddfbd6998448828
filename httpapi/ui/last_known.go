package ui

import (
	"slices"
	"sync"
	"time"
)

// maxLastKnown limits the pages that are kept for outages: about 5 MB.
const maxLastKnown = 64

// lastKnown has the most recently shown pages, for times when no server answers.
type lastKnown struct {
	mu    sync.Mutex
	pages []knownPage // oldest first
}

type knownPage struct {
	key   viewKey
	rules string // fingerprint of the token's rules at that time
	body  []byte
	at    time.Time
}

// remember keeps a page, or forgets it if it has become an error other than an outage.
func (c *call) remember(d *drawing) {
	if d.outage() || d.static {
		return
	}
	who, err := c.Principal(c.r)
	k, l := c.viewKey(), &c.known
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pages = slices.DeleteFunc(l.pages, func(p knownPage) bool { return p.key == k })
	if err == nil && d.Problem == nil && len(d.body)+len(k.address)+len(k.token)+len(k.origin) <= maxBody {
		l.pages = append(slices.Delete(l.pages, 0, max(0, len(l.pages)+1-maxLastKnown)), knownPage{k, who.Rules, d.body, d.began})
	}
}

// recall returns what the page last showed to the same token, if the agent still grants that
// token the same rights.
func (c *call) recall() (knownPage, bool) {
	who, err := c.Principal(c.r)
	if err != nil {
		return knownPage{}, false
	}
	k := c.viewKey()
	c.known.mu.Lock()
	defer c.known.mu.Unlock()
	for _, p := range c.known.pages {
		if p.key == k && p.rules == who.Rules {
			return p, true
		}
	}
	return knownPage{}, false
}
