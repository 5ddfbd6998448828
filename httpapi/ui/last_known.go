package ui

import (
	"slices"
	"sync"
	"time"
)

// maxLastKnown limits the number of pages cached for use during outages (about 5 MB in total).
const maxLastKnown = 64

// lastKnownPages caches recently rendered pages, to be shown when no server is reachable.
type lastKnownPages struct {
	mu    sync.Mutex
	pages []knownPage // oldest first
}

type knownPage struct {
	key   viewKey
	rules string // fingerprint of the token's rules when the page was rendered
	body  []byte
	at    time.Time
}

// remember caches the rendered page d for use during outages. If d shows an error other than an outage, remember evicts the cached
// copy instead. A page with a headline is never cached, because its copy would say that all is well.
func (c *call) remember(d *renderedPage) {
	if d.outage() || d.static || d.headline {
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

// recall returns the cached copy of this page for the request's token, provided that the token's
// permissions have not changed.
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
