package view

import (
	"context"
	"errors"
	"time"
)

// relayNewSession marks all answered relay subscriptions as unconfirmed after the mirror
// reconnects.
func (m *Mirror) relayNewSession() {
	for s := range m.relaySessions {
		for _, sub := range s.subscriptions {
			if sub.answered && !sub.unconfirmed && sub.full == nil {
				sub.unconfirmed = true
				s.unconfirmed++
			}
		}
	}
}

// relaySessionLost serves last known answers to the unanswered relay subscriptions, after the mirror has lost its session.
func (m *Mirror) relaySessionLost() {
	for s := range m.relaySessions {
		for _, sub := range s.subscriptions {
			if !sub.answered {
				s.mark(sub)
			}
		}
	}
}

// relayPathLost ends the relay sessions of other servers when the mirror's upstream session ends. The mirror's next relay chain
// (Detour) may exceed those servers' limits.
func (m *Mirror) relayPathLost() {
	for s := range m.relaySessions {
		if s.server {
			s.failed = errNotDirect
			s.wake()
		}
	}
}

// relayNames records changes of the name index for its subscribers.
func (m *Mirror) relayNames(reset bool, added, removed []uint64) {
	m.index.all = nil
	for s := range m.relaySessions {
		sub := s.subscriptions[Subject{Kind: KindIndex}]
		if sub == nil {
			continue
		}
		if m.index.absent == nil {
			s.drop(sub)
			_ = s.end(m.indexEnd(sub)) // if the outbox is full, the missing heartbeats end the session
			continue
		}
		sub.confirmed(m.upstream.current(m.index.absent))
		n := &sub.index
		if reset || len(n.added)+len(n.removed)+len(added)+len(removed) > maxIndexChanges {
			*n = indexChanges{reset: true}
		} else if !n.reset {
			n.add(added, removed)
		}
		s.mark(sub)
	}
}

// indexEnded reports whether the mirror has no name index and is not waiting for a server to send it. The caller holds m.mu.
func (m *Mirror) indexEnded() bool {
	e := m.index.entry
	if !e.subscribed.Load() {
		return true
	}
	return m.index.absent == nil && m.upstream.connected() && e.seq == 0 && !e.queued
}

// indexEnd returns the event that tells a subscriber why the relay has no name index.
func (m *Mirror) indexEnd(sub *relaySubscription) Event {
	switch {
	case m.index.refused:
		return sub.endEvent(endFor(ErrNoToken))
	case m.upstream.isNarrow():
		return sub.endEvent(endFor(ErrOtherToken))
	}
	return sub.endEvent(Event{End: EndLimit})
}

// relayHeartbeat requeues all subscriptions still awaiting their first event. If first is set, it also sends each relay session an
// immediate heartbeat.
//
// A subscribing server gets an immediate heartbeat in two more cases:
//   - It has received a change since its last heartbeat. It delays first answers to its own subscribers until the next heartbeat,
//     and a DNS query cannot wait for two heartbeat intervals.
//   - This mirror itself subscribes through a relay. Forwarding every heartbeat at once keeps a longer chain from aging the names.
func (m *Mirror) relayHeartbeat(first bool) {
	session := m.upstream.session.Load()
	chained := session != nil && session.detour.Relays > 0
	for s := range m.relaySessions {
		if s.deferred {
			s.deferred = false
			for _, sub := range s.subscriptions {
				if !sub.answered {
					s.mark(sub)
				}
			}
		}
		if first || (s.server && (chained || s.beaten.before(s.newest))) {
			s.beatNow = true
			s.wake()
		}
	}
}

// refusal returns the event that rejects a relay subscriber's ACL token, or nil if the token is
// accepted. The caller holds m.mu, which is released while the token is resolved.
func (m *Mirror) refusal(ctx context.Context, secret string) *Event {
	if m.cfg.CheckSecret && m.cfg.Blocked != nil && secret == m.upstream.secret {
		// Check for a local block here, because the remote datacenter still accepts a token that is blocked in this one.
		if err := m.cfg.Blocked(secret); err != nil {
			return new(endWithoutFilter(err))
		}
	}
	for m.cfg.CheckSecret && secret != m.upstream.secret {
		other := &Event{End: EndDenied, Refused: RefusedOther}
		if m.cfg.MayShare == nil {
			return other
		}
		own, rights := m.upstream.secret, m.rightsVersion
		m.mu.Unlock()
		ok, err := m.cfg.MayShare(ctx, m.cfg.Datacenter, own, secret)
		m.mu.Lock()
		switch {
		case own != m.upstream.secret || rights != m.rightsVersion: // the token or ACLs changed while unlocked; retry
		case errors.Is(err, ErrServerToken):
			m.unshared = time.Now()
			return &Event{End: EndUnavailable, Refused: RefusedOther}
		case err != nil:
			return new(endWithoutFilter(err))
		case !ok:
			return other
		default:
			return nil
		}
	}
	return nil
}
