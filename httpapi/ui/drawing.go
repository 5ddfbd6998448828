package ui

import (
	"context"
	"maps"
	"sync"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/sleep"
)

// viewKey identifies requests that get the same content.
type viewKey struct {
	token, origin, address string
	loggedIn               bool
	client                 string // only for pages that depend on the client's address
}

func (c *call) viewKey() viewKey {
	k := viewKey{token: edge.Token(c.r), origin: c.origin(), address: c.address(), loggedIn: edge.OwnToken(c.r) != ""}
	if c.section() == "dns" || c.section() == "queries" {
		k.client = hostOf(c.r.RemoteAddr)
	}
	return k
}

// renderedPage is a rendered page. It is immutable.
type renderedPage struct {
	*page
	body  []byte
	hash  string
	began time.Time
}

// renderCache lets the viewers of a page share its renderings.
type renderCache struct {
	mu    sync.Mutex
	slots map[viewKey]*slot
}

// slot caches the most recent rendering of a page.
type slot struct {
	viewers int           // guarded by renderCache.mu
	lock    chan struct{} // a lock for the following fields
	last    *renderedPage
	next    time.Time // earliest time of the next rendering
}

// join registers a viewer of page k and returns the page's slot. The caller must call leave
// when done.
func (d *renderCache) join(k viewKey) (s *slot, leave func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(d.slots, func(_ viewKey, s *slot) bool { return s.viewers == 0 && (now.After(s.next) || len(d.slots) > maxLive) })
	if s = d.slots[k]; s == nil {
		s = &slot{lock: make(chan struct{}, 1)}
		d.slots[k] = s
	}
	s.viewers++
	return s, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		s.viewers--
		if s.viewers == 0 {
			s.last = nil
		}
	}
}

// after returns a rendering that started after t, calling draw if the cached one is too old.
// It returns nil if ctx is done first.
func (s *slot) after(ctx context.Context, t time.Time, draw func() (*renderedPage, error)) (*renderedPage, error) {
	select {
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
	case <-ctx.Done():
		return nil, nil
	}
	if s.last != nil && s.last.began.After(t) {
		return s.last, nil
	}
	sleep.For(ctx, time.Until(s.next))
	if ctx.Err() != nil {
		return nil, nil
	}
	d, err := draw()
	if err != nil || ctx.Err() != nil { // the page may be incomplete
		return nil, err
	}
	pause := livePauseFactor * (time.Since(d.began) - d.waited)
	s.last, s.next = d, d.began.Add(min(max(liveInterval, pause), maxLivePause))
	return d, nil
}
