package view

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
)

// connector keeps a Mirror's session open. It connects with backoff, carries events and Asks, ends an unresponsive session, and
// searches for a better server. It does not interpret catalog data, and takes no lock.
type connector struct {
	cfg     *MirrorConfig
	source  Source
	members func() int // returns the number of agents in the datacenter; nil on a server
	clock   boottime.Clock
	log     *zap.Logger
	handler sessionHandler
	send    <-chan struct{} // signals that the handler has an Ask

	heard  bool         // whether the last session received any event; used only by run
	better Opener       // the server for the next session, if a search has found one; used only by run
	silent atomic.Int32 // short sessions that timed out since the last healthy one; written only by run

	shortcuts int // shortcuts taken since the last long session without a relay; used only by run and its search
}

// sessionHandler is the part of a Mirror that a connector calls. Each method locks the mirror's mu.
type sessionHandler interface {
	attach(Peer) *serverSession
	handle(session *serverSession, e Event, arrived time.Time) (excess []*entry, err error)
	nextAsk() (Ask, bool)
	probeAsk() Ask
	heartbeatOverdue()
	detach()
	sessionEnded(error)
}

// firstPause is the initial backoff after losing a session. It is too short for users to notice,
// but staggers the reconnects when a server dies.
const firstPause = 50 * time.Millisecond

// maxLater caps the retry delay that a server can request. Agents add up to 100% jitter, so that
// agents refused at the same time do not all retry at once.
const maxLater = 5 * time.Second

// pausePerMember scales the random backoff with the datacenter's size, limiting all agents
// combined to about 1,000 failed attempts per second.
const pausePerMember = 2 * time.Millisecond

const (
	// shortSession tells a lossy network from a dead server. If a session times out before this age, the network is probably lossy,
	// and silenceLimit is raised. If it times out later, the server has probably died.
	shortSession = 10 * time.Second
	// longSession is the session age at which silenceLimit is reset.
	longSession = time.Minute
	// punctualBeats is the number of consecutive on-time heartbeats that reset silenceLimit. They
	// show that the earlier silence was an outage rather than a lossy link.
	punctualBeats = 15
)

var (
	errSilent  = fault.Newf(fault.Unavailable, "the server has been silent for three heartbeats or more; this agent tries another one")
	errConnect = fault.Newf(fault.Unavailable, "no server accepted this agent's catalog subscriptions in time; retrying")
)

// run keeps a session open, reconnecting with backoff, until ctx is done.
func (c *connector) run(ctx context.Context) {
	failures := 0
	for ctx.Err() == nil {
		began := time.Now()
		c.heard = false
		err := c.runSession(ctx)
		if ctx.Err() != nil {
			return
		}
		lived := time.Since(began)
		if c.succeeded(err, lived) || c.better != nil {
			failures = 0
		}
		failures++
		c.recordEnd(err, lived)
		c.handler.sessionEnded(err)
		c.log.Debug("the session for subscriptions ended", zap.String("datacenter", c.cfg.Datacenter), zap.Error(err))
		wait := c.backoff(failures)
		if !c.heard && lived >= c.cfg.Connect { // a silent server has used up the attempt, which was pause enough for the next one
			wait -= lived
		}
		if later, ok := errors.AsType[*LaterError](err); ok && later.After > 0 {
			after := min(later.After, maxLater)
			wait = max(wait, after+rand.N(after))
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
	}
}

// succeeded reports whether a session worked for long enough to reset the backoff. A session that timed out must also have lasted
// at least herdTime, because an overloaded server accepts sessions and soon stops responding.
func (c *connector) succeeded(err error, lived time.Duration) bool {
	if errors.Is(err, errSilent) && lived < c.herdTime() {
		return false
	}
	return c.heard && lived > 2*c.cfg.RetryMax
}

// backoff returns the pause after the given number of consecutive failed sessions. The pause doubles up to RetryMax. From the third
// failure on, retries are also spread evenly over herdTime. Agents that lose their servers all fail together, and a burst of
// reconnects could keep the servers from recovering.
func (c *connector) backoff(failures int) time.Duration {
	pause := sleep.Backoff(failures, firstPause, c.cfg.RetryMax)
	switch failures {
	case 1:
		return pause
	case 2:
		return max(pause, rand.N(c.herdTime()/10+1))
	}
	return max(pause, rand.N(c.herdTime()+1))
}

// herdTime returns the period over which the datacenter's agents spread their reconnects, to avoid a thundering herd.
func (c *connector) herdTime() time.Duration {
	if c.members == nil {
		return 0
	}
	return time.Duration(c.members()) * pausePerMember
}

// recordEnd counts sessions that received events but soon timed out. Repeated occurrences point
// to a lossy network rather than a bad server: with a third of packets lost, TCP often stalls
// for a second, and reconnecting on every stall would keep the names from ever arriving. By
// contrast, a partition or a hung server delivers nothing at all.
func (c *connector) recordEnd(err error, lived time.Duration) {
	if c.heard && lived < shortSession && errors.Is(err, errSilent) {
		c.silent.Add(1)
	}
}

// askAfter returns how long a server may be silent before the mirror requests a heartbeat.
func (c *connector) askAfter() time.Duration {
	return c.cfg.Heartbeat + min(c.cfg.Heartbeat, lateAsk)
}

// silenceLimit returns how long the mirror waits for an event before it switches servers. The limit is one heartbeat interval plus
// a margin. It grows up to fourfold on a lossy network (see recordEnd).
func (c *connector) silenceLimit() time.Duration {
	limit := c.cfg.Heartbeat + min(2*c.cfg.Heartbeat, lateEnd)
	return min(limit<<min(c.silent.Load(), 2), maxSilence)
}

const (
	// lateAsk is how late a heartbeat may be before the mirror asks for one.
	lateAsk = 250 * time.Millisecond
	// lateEnd is how late a heartbeat may be before the mirror switches servers. With one-second
	// heartbeats, the new server can answer before names turn stale.
	lateEnd = 600 * time.Millisecond
	// maxSilence caps silenceLimit.
	maxSilence = 3 * time.Second
)

// runSession opens a session and serves it until it ends.
func (c *connector) runSession(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := time.AfterFunc(c.cfg.Connect, func() { cancel(errConnect) })
	began := c.clock.Now()
	s, err := c.open(ctx)
	opened := c.clock.Now()
	if late := !limit.Stop() || opened.Sub(began) > c.cfg.Connect; late && err == nil { // timers do not count suspended time
		err = errors.Join(errConnect, s.Close())
	}
	if err != nil {
		return err
	}
	session := c.handler.attach(s.Peer())
	var heard atomic.Int64 // time of the last event, in Unix nanoseconds
	var wg sync.WaitGroup
	wg.Go(func() { cancel(c.read(session, s, &heard, arrivals{last: opened})) })
	wg.Go(func() { cancel(c.write(ctx, session, s)) })
	if peer := s.Peer(); peer.Others != nil {
		wg.Go(func() {
			if c.better = c.search(ctx, session, peer); c.better != nil {
				cancel(errBetter)
			}
		})
	}
	c.watch(ctx, cancel, s, &heard)
	cerr := s.Close()
	wg.Wait()
	c.handler.detach()
	if !s.Peer().Relayed && c.clock.Since(opened) > longSession {
		c.shortcuts = 0
	}
	return errors.Join(context.Cause(ctx), cerr)
}

// open opens a session with the server that the last search found. If there is none, the Source picks a server.
func (c *connector) open(ctx context.Context) (Session, error) {
	if better := c.better; better != nil {
		c.better = nil
		return better(ctx)
	}
	return c.source.Session(ctx, c.cfg.Datacenter)
}

// watch requests a heartbeat when the server goes quiet, and ends the session if none arrives.
func (c *connector) watch(ctx context.Context, cancel context.CancelCauseFunc, s Session, heard *atomic.Int64) {
	began := time.Now()
	last, late, trip := began, began, s.Peer().Trip
	asked := false
	t := time.NewTimer(c.askAfter())
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		if at := time.Unix(0, heard.Load()); at.After(last) {
			if asked {
				late = at
			}
			last, asked, c.heard = at, false, true
			if last.Sub(began) > longSession || last.Sub(late) > punctualBeats*c.cfg.Heartbeat {
				c.silent.Store(0)
			}
		}
		switch silence := time.Since(last); {
		case asked:
			cancel(errSilent)
			return
		case silence < c.askAfter():
			t.Reset(sleep.Aligned(c.askAfter() - silence))
		default:
			asked = true
			_ = s.Ping() // if the ping fails, the session ends anyway
			c.handler.heartbeatOverdue()
			// Give the server the full time to respond even if the ping went out late: an overloaded agent
			// may simply not have read the heartbeat yet.
			// On a far path, TCP replaces a lost packet sooner than a new session would open. Names still turn stale on time.
			t.Reset(c.silenceLimit() - c.askAfter() + trip.Slack())
		}
	}
}

func (c *connector) read(session *serverSession, s Session, heard *atomic.Int64, arrivals arrivals) error {
	trip := s.Peer().Trip
	for {
		e, err := s.Recv()
		if err != nil {
			return err
		}
		now := time.Now()
		heard.Store(now.UnixNano())
		at := c.clock.At(now)
		arrived, err := arrivals.date(at, c.silenceLimit()+arrivals.slack(trip.Slack(), at.Sub(now)), c.cfg.StaleAfter+trip.Slack())
		if err != nil {
			return err
		}
		if e.Heartbeat {
			arrived = arrivals.dateHeartbeat(arrived, c.askAfter())
		}
		if sent := arrivals.last.Add(-e.Delay); sent.Before(arrived) {
			arrived = sent
		}
		excess, err := c.handler.handle(session, e, arrived)
		forget(excess)
		if err != nil {
			return err
		}
	}
}

func (c *connector) write(ctx context.Context, session *serverSession, s Session) error {
	for {
		a, ok := c.handler.nextAsk()
		if ok {
			if err := s.Send(a); err != nil {
				return err
			}
			continue
		}
		select {
		case <-c.send:
		case <-session.ping:
			_ = s.Ping() // if the ping fails, the session ends anyway
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
