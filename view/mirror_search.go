package view

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
)

const (
	// searchPause is the minimum time between two searches for a better server. Added to the two seconds after which a name turns
	// stale, it keeps staleness under five seconds.
	searchPause = time.Second
	// searchStagger is the head start that each server gets over the next one.
	searchStagger = 100 * time.Millisecond
	// searchTimeout bounds the probe of one server: a connection, TLS and one subscription across a WAN. The other servers
	// are probably as far away as the present one, so its slack is added.
	searchTimeout = 2 * time.Second
	// maxSearch is how many servers one search tries.
	maxSearch = 8
	// shortcutPause is the time between two looks for a shortcut. It doubles with each shortcut that has not lasted, up to
	// maxShortcutDoublings times, because the direct path may lose too many packets.
	shortcutPause        = 2 * time.Second
	maxShortcutDoublings = 8
)

var errBetter = fault.Newf(fault.Unavailable, "another server has more recent or more complete names")

// search looks for a better server while the session is stale, and returns the first server that proves to be current. The session
// stays open during the search, so agents do not switch servers while there is no leader anywhere. Agents in larger datacenters
// search less often.
//
// A far relay is also left while it is current, if there is a shortcut. Its detour uses up most of StaleAfter, so that each lost packet
// would make the names stale.
func (c *connector) search(ctx context.Context, session *serverSession, peer Peer) Opener {
	tried := 0 // offset of the next server to try; carried across searches only while the relay refuses the token
	pause := shortcutPause << c.shortcuts
	var look <-chan time.Time
	if peer.Shortcuts != nil {
		look = time.After(pause)
	}
	for {
		select {
		case <-session.doubt:
		case <-look:
			if nearer := c.firstCurrent(ctx, peer.Shortcuts(), searchTimeout+peer.Trip.Slack()); nearer != nil {
				c.shortcuts = min(c.shortcuts+1, maxShortcutDoublings)
				return nearer
			}
			look = time.After(pause)
			continue
		case <-ctx.Done():
			return nil
		}
		if !sleep.For(ctx, rand.N(c.herdTime()+1)) {
			return nil
		}
		if !c.doubts(session) {
			continue
		}
		servers := peer.Others()
		if tried >= len(servers) || !session.unfit.Load() {
			tried = 0
		}
		if better := c.firstCurrent(ctx, servers[tried:], searchTimeout+peer.Trip.Slack()); better != nil && c.doubts(session) {
			return better
		}
		tried += maxSearch
		sleep.For(ctx, searchPause)
	}
}

// doubts reports whether the session is stale, or its relay refuses to serve names. A new session has about one heartbeat interval
// to report its position before it counts as stale.
func (c *connector) doubts(session *serverSession) bool {
	if session.unfit.Load() {
		return true
	}
	if b := session.beat.Load(); b != nil {
		return c.clock.Since(b.asOf) > c.cfg.StaleAfter
	}
	return time.Since(session.opened) > c.askAfter()
}

// firstCurrent tries servers concurrently, and returns the first that is current, or nil.
func (c *connector) firstCurrent(ctx context.Context, servers []Opener, timeout time.Duration) Opener {
	servers = servers[:min(len(servers), maxSearch)]
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan Opener, len(servers))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i, open := range servers {
		wg.Go(func() {
			if !sleep.For(ctx, time.Duration(i)*searchStagger) || !c.isCurrent(ctx, open, timeout) {
				open = nil
			}
			results <- open
		})
	}
	for range servers {
		if open := <-results; open != nil {
			return open
		}
	}
	return nil
}

// isCurrent probes a server by subscribing to a name that cannot exist. A fresh answer shows that the server accepts the mirror's
// token, has a leader, and has data at least as new as the mirror's.
func (c *connector) isCurrent(ctx context.Context, open Opener, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s, err := open(ctx)
	if err != nil {
		return false
	}
	defer s.Close() // an error from Close does not affect the result
	if s.Send(c.handler.probeAsk()) != nil {
		return false
	}
	for {
		e, err := s.Recv()
		switch {
		case err != nil, e.End != "", e.LeaderAge >= LeaderSilence, e.Heartbeat && e.Position == Position{}:
			return false
		case !e.Heartbeat:
			return true
		}
	}
}
