package view

import (
	"cmp"
	"errors"
	"time"
)

// This file implements sessionHandler for Mirror. The handle method is in mirror_events.go.

// attach makes the session with peer the active one. It resubscribes to the name index first, then to names with
// waiting lookups, then to the remaining names.
func (m *Mirror) attach(peer Peer) *serverSession {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stats.Sessions++
	session := m.upstream.activate(peer)
	m.relayNewSession()
	if e := m.zones.Load(); e != nil && e.value.Load() == nil {
		m.upstream.resubscribe(e)
	}
	m.upstream.resubscribe(m.index.entry)
	for e := range m.pending {
		m.upstream.resubscribe(e)
	}
	for _, e := range m.entries {
		if e.waiters > 0 && e.value.Load() != nil {
			m.upstream.resubscribe(e)
		}
	}
	for _, e := range m.entries {
		if e.waiters == 0 && e.value.Load() != nil {
			m.upstream.resubscribe(e)
		}
	}
	m.reach.restart()
	return session
}

// detach cleans up after a session has ended, whether it was active or held open only for RPC calls.
func (m *Mirror) detach() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.upstream.held == nil {
		m.deactivate()
	}
	m.upstream.held = nil
	m.relayPathLost()
}

// deactivate leaves the mirror without an active session. The caller holds m.mu.
func (m *Mirror) deactivate() {
	ended := m.upstream.deactivate()
	m.full.detach()
	m.recallAll(ended)
	m.relaySessionLost()
}

func (m *Mirror) nextAsk() (Ask, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.upstream.held != nil {
		return m.upstream.nextHeldAsk()
	}
	e, stop := m.upstream.dequeue()
	if e == nil {
		return m.full.nextAsk()
	}
	if stop {
		return Ask{Subject: e.subject, Stop: true}, true
	}
	if m.measures(e) {
		e.asked = time.Now()
	}
	a := Ask{Subject: e.subject, Secret: m.upstream.secret, Seq: e.seq, Hurry: e.noWait}
	switch e {
	case m.reach.entry:
		a.From, a.Whole = m.reach.from(m.upstream.session.Load()), true
		return a, true
	case m.index.entry:
		a.From, a.Sum = m.index.absent.resume(), m.index.hashes.sum()
	default:
		if v := e.value.Load(); v != nil {
			a.From, a.Sum = v.resume(), cmp.Or(v.service.sum(), zoneOf(v.document).Sum())
			a.Whole = a.Sum == 0 // a position alone does not prove that the server has the same content
		}
	}
	if a.From == (Position{}) {
		a.From, a.Whole = m.upstream.floor, true
	}
	return a, true
}

// measures reports whether the subscription request (Ask) for the entry e can measure the round trip to the server. Requests for
// cached names are unsuitable, because they are sent in bulk. Requests to a relay are also unsuitable, because the relay may have
// to ask its upstream server.
func (m *Mirror) measures(e *entry) bool {
	if m.cfg.Relayed {
		return false
	}
	return e == m.index.entry || (e != m.reach.entry && e.value.Load() == nil)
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

// probeAsk returns the Ask that connector.search sends to test whether another server is current.
func (m *Mirror) probeAsk() Ask {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Ask{Subject: probeSubject(), From: m.upstream.floor, Whole: true, Secret: m.upstream.secret, Seq: 1}
}

// heartbeatOverdue forwards the latest heartbeat to the relay's subscribers before the connector switches servers. This keeps their
// names from turning stale prematurely during the switch.
func (m *Mirror) heartbeatOverdue() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.relayHeartbeat(true)
}
