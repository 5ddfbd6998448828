package view

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"time"
)

// attach makes the session with peer the active one. It resubscribes to the name index first, then to names with
// waiting lookups, then to the remaining names.
func (c *connector) attach(peer Peer) *serverSession {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	session := &serverSession{
		detour: peer.Detour(), peer: peer.Description, handshake: peer.Handshake, opened: time.Now(), doubt: make(chan struct{}, 1),
		via: peer.Via, ping: make(chan struct{}, 1),
	}
	c.m.stats.Sessions++
	session.id, session.full, session.zones = rand.Uint64()|1, peer.Full, peer.Zones
	c.outbox, c.delayed = nil, nil
	clear(c.single)
	c.session.Store(session)
	c.m.relayNewSession()
	if e := c.m.zones.Load(); e != nil && e.value.Load() == nil {
		c.resubscribe(e)
	}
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

func (c *connector) detach() {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if c.held == nil {
		c.deactivate()
	}
	c.held = nil
	c.m.relayPathLost()
}

// deactivate leaves the mirror without an active session. The caller holds the mirror's mu.
func (c *connector) deactivate() {
	ended := c.session.Swap(nil)
	c.outbox, c.delayed = nil, nil
	c.m.detachFull()
	c.m.recallAll(ended)
	c.m.relaySessionLost()
}

// nextAsk returns the next Ask to send.
func (c *connector) nextAsk() (Ask, bool) {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if c.held != nil {
		return c.nextHeldAsk()
	}
	for len(c.outbox) > 0 {
		e := c.outbox[0]
		c.outbox[0] = nil
		c.outbox = c.outbox[1:]
		e.queued = false
		subscribed := e.subscribed.Load()
		if e.subject.Kind.isZone() && !c.session.Load().zones {
			continue // the server would end the session
		}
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
			e.seq, e.stop, e.asked, e.floor = c.seq, false, time.Time{}, c.m.floor
			if c.measures(e) {
				e.asked = time.Now()
			}
			a := Ask{Subject: e.subject, Secret: c.m.cfg.Secret, Seq: e.seq, Hurry: e.hurried}
			switch e {
			case c.m.reach.entry:
				a.From, a.Whole = c.m.reach.from(c.session.Load()), true
				return a, true
			case c.m.index.entry:
				a.From, a.Sum = c.m.index.absent.resume(), c.m.index.hashes.sum()
			default:
				if v := e.value.Load(); v != nil {
					a.From, a.Sum = v.resume(), cmp.Or(v.service.sum(), zoneOf(v.document).Sum())
					a.Whole = a.Sum == 0 // a position alone does not prove that the server has the same content
				}
			}
			if a.From == (Position{}) {
				a.From, a.Whole = c.m.floor, true
			}
			return a, true
		case !subscribed && e.stop:
			e.stop = false
			c.ended(e)
			return Ask{Subject: e.subject, Stop: true}, true
		}
	}
	return c.m.full.nextAsk()
}

// measures reports whether the reply to an Ask for e takes one round trip to the server. Known names are asked for in
// bulk, and a relay may have to ask its own source.
func (c *connector) measures(e *entry) bool {
	if c.m.cfg.Relayed {
		return false
	}
	return e == c.m.index.entry || e != c.m.reach.entry && e.value.Load() == nil
}

// sessionEnded records why a session has ended or could not be opened.
func (m *Mirror) sessionEnded(err error) {
	if errors.Is(err, ErrRemoved) && m.deps.Removed != nil {
		m.deps.Removed(m.cfg.Datacenter)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.judge.noteEnd(err)
}
