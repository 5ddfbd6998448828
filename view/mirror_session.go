package view

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
)

// serverSession is the state of a session with a server. Entries refer to it after its
// end: what it kept up to date is as old as its last heartbeat.
type serverSession struct {
	beat   atomic.Pointer[heartbeat] // nil before the first
	direct bool                      // with a server of the datacenter, not with a relay
	id     uint64                    // random, never 0
	peer   string                    // description of the server, for users
}

type heartbeat struct {
	token     Token
	asOf      time.Time
	hasLeader bool // the server has heard from a leader lately
}

// connector keeps a mirror connected to a server and sends its Asks. The mirror's mu
// guards its fields.
type connector struct {
	m       *Mirror
	session atomic.Pointer[serverSession] // nil while there is no session
	outbox  []*entry                      // entries whose subscription must be started or ended
	single  map[*entry]struct{}           // entries without a reserved subscription that were asked for in this session
	delayed []*entry                      // entries that wait until there is room in single
	send    chan struct{}                 // has room for one; signals that outbox is not empty
	seq     uint64
	heard   bool // the last session received something; used by run alone, as silent is
	silent  int  // short sessions that ended in silence since the last long or punctual one
}

// current reports whether the present session keeps a value up to date.
func (c *connector) current(v *value) bool {
	session := c.session.Load()
	return session != nil && v.session == session
}

// firstPause is the pause after a lost session. People do not notice it, and it spreads
// the agents of a dead server.
const firstPause = 50 * time.Millisecond

// maxLater bounds the delay that a server can ask for. An agent waits up to twice as long, so
// that those who were refused together do not return together.
const maxLater = 5 * time.Second

// pausePerMember limits all agents together to some 1,300 failed attempts a second.
const pausePerMember = time.Millisecond

const (
	// shortSession is the maximum length of a session whose silence increases
	// silenceLimit. After a longer one, the server has probably died.
	shortSession = 10 * time.Second
	// longSession is the length of a session that resets silenceLimit.
	longSession = time.Minute
	// punctualBeats is the number of heartbeats in a row that reset silenceLimit if none
	// of them is late: the silence before was an outage, not a line that loses packets.
	punctualBeats = 15
)

var (
	errSilent  = fault.Newf(fault.Unavailable, "the server has been silent for three heartbeats or more; this agent tries another one")
	errConnect = fault.Newf(fault.Unavailable, "no server accepted this agent's catalog subscriptions in time; retrying")
)

// run opens one session after the other until Close.
func (c *connector) run() {
	var pause time.Duration
	for c.m.life.Err() == nil {
		began := time.Now()
		c.heard = false
		err := c.runSession()
		if c.m.life.Err() != nil {
			return
		}
		if c.heard && time.Since(began) > 2*c.m.cfg.RetryMax {
			pause = 0 // the session was successful
		}
		c.recordEnd(err, time.Since(began))
		c.m.deps.Logger.Debug("the session for subscriptions ended", zap.String("datacenter", c.m.cfg.Datacenter), zap.Error(err))
		pause = c.nextPause(pause)
		wait := jitter(pause)
		if later, ok := errors.AsType[*LaterError](err); ok && later.After > 0 {
			after := min(later.After, maxLater)
			wait = max(wait, after+rand.N(after))
		}
		select {
		case <-c.m.life.Done():
		case <-time.After(wait):
		}
	}
}

// nextPause returns the pause after a lost session, given the one before. From the second
// one on, pauses grow with the datacenter, so that agents which try again cannot keep
// overloaded servers from recovering.
func (c *connector) nextPause(last time.Duration) time.Duration {
	limit := c.m.cfg.RetryMax
	if last == 0 {
		return min(firstPause, limit)
	}
	if c.m.deps.Members != nil {
		limit = max(limit, time.Duration(c.m.deps.Members())*pausePerMember)
	}
	return min(max(2*last, limit/10), limit)
}

// recordEnd counts sessions that received something and then soon fell silent. If that
// is repeated, the network is the reason and not a single server. Where a third of the
// packets is lost, TCP is often silent for a second, and a session that ends each time
// never receives its names. A session with a disconnected network or a hanging server
// receives nothing at all.
func (c *connector) recordEnd(err error, lived time.Duration) {
	if c.heard && lived < shortSession && errors.Is(err, errSilent) {
		c.silent++
	}
}

// askAfter returns after what silence the mirror asks the server for a heartbeat.
func (c *connector) askAfter() time.Duration {
	return c.m.cfg.Heartbeat + min(c.m.cfg.Heartbeat, lateAsk)
}

// silenceLimit returns after what silence the mirror uses another server: two missed
// heartbeats, or lateEnd if that is sooner. It is up to four times as long after sessions that
// recordEnd has counted.
func (c *connector) silenceLimit() time.Duration {
	limit := c.m.cfg.Heartbeat + min(2*c.m.cfg.Heartbeat, lateEnd)
	return min(limit<<min(c.silent, 2), maxSilence)
}

const (
	// lateAsk is how late a heartbeat may be before the mirror asks for one.
	lateAsk = 250 * time.Millisecond
	// lateEnd is how late a heartbeat may be before the mirror uses another server.
	// With a heartbeat each second, that one answers before names count as stale.
	lateEnd = 600 * time.Millisecond
	// maxSilence is the highest silenceLimit.
	maxSilence = 3 * time.Second
)

// runSession opens a session and serves it until it ends.
func (c *connector) runSession() error {
	ctx, cancel := context.WithCancelCause(c.m.life)
	defer cancel(nil)
	limit := time.AfterFunc(c.m.cfg.Connect, func() { cancel(errConnect) })
	s, err := c.m.deps.Source.Session(ctx, c.m.cfg.Datacenter)
	if !limit.Stop() && err == nil {
		err = errors.Join(errConnect, s.Close())
	}
	if err != nil {
		return err
	}
	session := c.attach(s)
	var heard atomic.Int64 // time of the last event, in Unix nanoseconds
	var wg sync.WaitGroup
	wg.Go(func() { cancel(c.read(session, s, &heard)) })
	wg.Go(func() { cancel(c.write(ctx, s)) })
	c.watch(ctx, cancel, s, &heard)
	cerr := s.Close()
	wg.Wait()
	c.detach()
	return errors.Join(context.Cause(ctx), cerr)
}

// watch ends a session that is silent for too long. Before that, it asks for a
// heartbeat.
func (c *connector) watch(ctx context.Context, cancel context.CancelCauseFunc, s Session, heard *atomic.Int64) {
	began := time.Now()
	last, late := began, began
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
			if last.Sub(began) > longSession || last.Sub(late) > punctualBeats*c.m.cfg.Heartbeat {
				c.silent = 0
			}
		}
		switch silence := time.Since(last); {
		case asked:
			cancel(errSilent)
			return
		case silence < c.askAfter():
			t.Reset(c.askAfter() - silence)
		default:
			asked = true
			if p, ok := s.(interface{ Ping() error }); ok {
				_ = p.Ping() // the session ends by itself if it fails
			}
			// Subscribers of a relay learn how new the names are before it changes its
			// server: they would count as stale too early.
			c.m.mu.Lock()
			c.m.relayHeartbeat(true)
			c.m.mu.Unlock()
			// The server gets its whole time to answer even if this agent asks late: an
			// overloaded machine may not have read the heartbeat yet.
			t.Reset(c.silenceLimit() - c.askAfter())
		}
	}
}

func (c *connector) read(session *serverSession, s Session, heard *atomic.Int64) error {
	for {
		e, err := s.Recv()
		if err != nil {
			return err
		}
		heard.Store(time.Now().UnixNano())
		excess, err := c.m.handle(session, e)
		forget(excess)
		if err != nil {
			return err
		}
	}
}

func (c *connector) write(ctx context.Context, s Session) error {
	for {
		a, ok := c.nextAsk()
		if ok {
			if err := s.Send(a); err != nil {
				return err
			}
			continue
		}
		select {
		case <-c.send:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// attach makes a new session the present one. It subscribes first to the name index,
// then to names that lookups wait for, then to all others.
func (c *connector) attach(s Session) *serverSession {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	session := &serverSession{direct: true}
	if r, ok := s.(interface{ Relayed() bool }); ok {
		session.direct = !r.Relayed()
	}
	if p, ok := s.(interface{ Peer() string }); ok {
		session.peer = p.Peer()
	}
	c.m.stats.Sessions++
	session.id = rand.Uint64() | 1
	c.outbox, c.delayed = nil, nil
	clear(c.single)
	c.session.Store(session)
	c.m.relayNewSession()
	c.resubscribe(c.m.index.entry)
	for e := range c.m.pending {
		c.resubscribe(e)
	}
	for _, e := range c.m.entries {
		if e.waiters > 0 && e.value.Load() != nil {
			c.resubscribe(e)
		}
	}
	for _, e := range c.m.entries {
		if e.waiters == 0 && e.value.Load() != nil {
			c.resubscribe(e)
		}
	}
	c.m.reach.restart()
	return session
}

func (c *connector) resubscribe(e *entry) {
	e.seq, e.stop, e.queued, e.parts = 0, false, false, nil
	if e.subscribed.Load() {
		c.enqueue(e)
	}
}

func (c *connector) detach() {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	c.session.Store(nil)
	c.outbox, c.delayed = nil, nil
	c.m.relaySessionLost()
}

// enqueue queues an entry whose subscription must be started or ended.
func (c *connector) enqueue(e *entry) {
	if c.session.Load() == nil || e.queued {
		return // the next session subscribes to all entries
	}
	e.queued = true
	c.outbox = append(c.outbox, e)
	select {
	case c.send <- struct{}{}:
	default:
	}
}

// nextAsk returns the next Ask to send.
func (c *connector) nextAsk() (Ask, bool) {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	for len(c.outbox) > 0 {
		e := c.outbox[0]
		c.outbox[0] = nil
		c.outbox = c.outbox[1:]
		e.queued = false
		subscribed := e.subscribed.Load()
		if subscribed && e.seq == 0 && !c.mayAsk(e) {
			e.queued = true
			c.delayed = append(c.delayed, e)
			if !e.stop {
				continue
			}
			subscribed = false // ends the subscription at the server
		}
		switch {
		case subscribed && e.seq == 0: // replaces an earlier subscription too
			c.seq++
			e.seq, e.stop = c.seq, false
			a := Ask{Subject: e.subject, Secret: c.m.cfg.Secret, Seq: e.seq}
			switch e {
			case c.m.reach.entry:
				a.From, a.Whole = c.m.reach.from(c.session.Load()), true
				return a, true
			case c.m.index.entry:
				a.From, a.Sum = c.m.index.absent.resume(), c.m.index.hashes.sum()
			default:
				if v := e.value.Load(); v != nil {
					a.From, a.Sum = v.resume(), v.service.sum()
				}
			}
			if a.From == (Token{}) {
				a.From, a.Whole = c.m.floor, true
			}
			return a, true
		case !subscribed && e.stop:
			e.stop = false
			c.ended(e)
			return Ask{Subject: e.subject, Stop: true}, true
		}
	}
	return Ask{}, false
}

// maxSingle is the maximum number of subscriptions that are not reserved. A server
// accepts 512 more subscriptions in a session than an agent reserves.
const maxSingle = 400

// mayAsk reports whether an entry may be asked for now. An entry without a reserved
// subscription waits while there are maxSingle of them. mu is held.
func (c *connector) mayAsk(e *entry) bool {
	if e.reserved || e == c.m.index.entry || e == c.m.reach.entry {
		c.ended(e) // it may have been asked for without a reservation before
		return true
	}
	if _, again := c.single[e]; !again && len(c.single) >= maxSingle {
		return false
	}
	c.single[e] = struct{}{}
	return true
}

// ended records that the server has no subscription to an entry any more, and queues
// the next entry that waits for that. mu is held.
func (c *connector) ended(e *entry) {
	if _, single := c.single[e]; !single {
		return
	}
	delete(c.single, e)
	for len(c.delayed) > 0 {
		next := c.delayed[0]
		c.delayed[0] = nil
		c.delayed = c.delayed[1:]
		next.queued = false
		if next.subscribed.Load() || next.stop {
			c.enqueue(next)
			return
		}
	}
}
