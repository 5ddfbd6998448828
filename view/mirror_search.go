package view

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
)

const (
	// searchPause is the least time between two searches for a better server. With the two seconds that it takes to
	// become stale, it keeps a name stale for less than five.
	searchPause = time.Second
	// searchStagger is the head start that each server gets over the next one.
	searchStagger = 100 * time.Millisecond
	// searchTimeout bounds the trial of one server: a connection, TLS and one subscription across a WAN.
	searchTimeout = 2 * time.Second
	// maxSearch is how many servers one search tries.
	maxSearch = 8
	// lossyPause is the time between two searches of a session whose Detour is lossy.
	lossyPause = 5 * time.Second
)

var errBetter = fault.Newf(fault.Unavailable, "the server's names are stale or incomplete, and another server has better ones")

var errLossy = fault.Newf(fault.Unavailable, "the server gets the names through a server that drops drains and traffic policies")

// search ends a session that stays stale when another server has proved that it can do better. The mirror keeps its
// session meanwhile, so agents do not move while there is no leader anywhere. The more agents there are, the less
// often each one looks. A session with a lossy Detour also ends when a server without one is current.
func (c *connector) search(ctx context.Context, session *serverSession, others func() []Opener) Opener {
	var lossy <-chan time.Time
	if session.detour.Lossy {
		lossy = time.After(lossyPause)
	}
	tried := 0 // the servers that earlier searches of an unfit session have covered
	for {
		select {
		case <-session.doubt:
		case <-lossy:
			if better := c.firstCurrent(ctx, lossless(others())); better != nil {
				return better
			}
			lossy = time.After(lossyPause)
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
		servers := others()
		if tried >= len(servers) || !session.unfit.Load() {
			tried = 0
		}
		if better := c.firstCurrent(ctx, servers[tried:]); better != nil && c.doubts(session) {
			return better
		}
		tried += maxSearch
		sleep.For(ctx, searchPause)
	}
}

// lossless returns Openers that fail where those of servers open a session with a lossy Detour.
func lossless(servers []Opener) (strict []Opener) {
	for _, open := range servers {
		strict = append(strict, func(ctx context.Context) (Session, error) {
			s, err := open(ctx)
			if err == nil && s.Peer().Detour().Lossy {
				return nil, errors.Join(errLossy, s.Close())
			}
			return s, err
		})
	}
	return strict
}

// doubts reports whether the session's names are stale or refused. A new session gets a heartbeat's time to show its position.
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
func (c *connector) firstCurrent(ctx context.Context, servers []Opener) Opener {
	servers = servers[:min(len(servers), maxSearch)]
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan Opener, len(servers))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i, open := range servers {
		wg.Go(func() {
			if !sleep.For(ctx, time.Duration(i)*searchStagger) || !c.isCurrent(ctx, open) {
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

// isCurrent subscribes to a name that cannot exist. A fresh answer shows that the server accepts the mirror's token,
// has a leader, and is not behind what the mirror has seen.
func (c *connector) isCurrent(ctx context.Context, open Opener) bool {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	s, err := open(ctx)
	if err != nil {
		return false
	}
	defer s.Close() // the outcome does not depend on it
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
