package view

import (
	"context"
	"errors"
	"sync"
	"time"

	"consul.internal/acl"
)

// downstream holds the sessions of a mirror's Relay. It checks their tokens, and tells them what happens to the mirror's own
// session and name index. The entries and the full copy notify their own subscribers.
//
// A subscriber must never take old data for current. After a reconnect its answered subscriptions, except that of the full copy, are
// therefore unconfirmed. Its heartbeats carry no position until the new server has confirmed them all. Another server's session ends
// with the mirror's session.
//
// The receiver reports the events. Relay and relaySession add and remove sessions, and ask about tokens and the name index. The
// caller of each method holds mu.
type downstream struct {
	mu       *sync.Mutex // the mirror's; refusal releases it for a while
	cfg      *MirrorConfig
	upstream *upstream // read-only
	index    *nameIndex

	sessions      map[*relaySession]struct{}
	unshared      time.Time // when a subscriber was last refused because of the mirror's own token
	rightsVersion uint64    // incremented by each Relay.Reauthorize call
}

// newSession marks all answered relay subscriptions as unconfirmed after the mirror
// reconnects.
func (d *downstream) newSession() {
	for s := range d.sessions {
		for _, sub := range s.subscriptions {
			sub.doubt()
		}
	}
}

// sessionLost serves last known answers to the unanswered relay subscriptions, after the mirror has lost its session.
func (d *downstream) sessionLost() {
	for s := range d.sessions {
		for _, sub := range s.subscriptions {
			if !sub.answered {
				s.mark(sub)
			}
		}
	}
}

// pathLost ends the relay sessions of other servers when the mirror's upstream session ends. The mirror's next relay chain
// (Detour) may exceed those servers' limits.
func (d *downstream) pathLost() {
	for s := range d.sessions {
		if s.server {
			s.failed = errNotDirect
			s.wake()
		}
	}
}

// indexChanged records changes of the name index for its subscribers.
func (d *downstream) indexChanged(reset bool, added, removed []uint64) {
	d.index.all = nil
	for s := range d.sessions {
		sub := s.subscriptions[Subject{Kind: KindIndex}]
		if sub == nil {
			continue
		}
		if d.index.absent == nil {
			s.drop(sub)
			s.mustEnd(d.indexEnd(sub))
			continue
		}
		sub.confirmed(d.upstream.current(d.index.absent))
		n := &sub.index
		if reset || len(n.added)+len(n.removed)+len(added)+len(removed) > maxIndexChanges {
			*n = indexChanges{reset: true}
		} else if !n.reset {
			n.add(added, removed)
		}
		s.mark(sub)
	}
}

// indexSuspended marks the subscriptions to the name index as unconfirmed, until indexChanged has a current one.
func (d *downstream) indexSuspended() {
	for s := range d.sessions {
		if sub := s.subscriptions[Subject{Kind: KindIndex}]; sub != nil {
			sub.doubt()
		}
	}
}

// indexEnded reports whether the mirror has no name index and is not waiting for a server to send it.
func (d *downstream) indexEnded() bool {
	e := d.index.entry
	if !e.subscribed.Load() {
		return true
	}
	return d.index.absent == nil && d.upstream.connected() && e.seq == 0 && !e.queued
}

// indexEnd returns the event that tells a subscriber why the relay has no name index.
func (d *downstream) indexEnd(sub *relaySubscription) Event {
	switch {
	case d.index.refused:
		return sub.endEvent(endFor(ErrNoToken))
	case d.upstream.isNarrow():
		return sub.endEvent(endFor(ErrOtherToken))
	}
	return sub.endEvent(Event{End: EndLimit})
}

// refreshStale sends an immediate heartbeat to each subscriber whose names have turned stale, if the mirror's are current as of asOf.
// After lost packets on a far path, a client agent would otherwise stay stale until its next regular heartbeat.
func (d *downstream) refreshStale(now, asOf time.Time) {
	if now.Sub(asOf) > d.cfg.StaleAfter {
		return
	}
	for s := range d.sessions {
		if s.unconfirmed == 0 && now.Sub(s.asOf) > d.cfg.StaleAfter {
			s.beatNow = true
			s.wake()
		}
	}
}

// heartbeat requeues all subscriptions still awaiting their first event. If first is set, it also sends each relay session an
// immediate heartbeat.
//
// A subscribing server gets an immediate heartbeat in two more cases:
//   - It has received a change since its last heartbeat. It delays first answers to its own subscribers until the next heartbeat,
//     and a DNS query cannot wait for two heartbeat intervals.
//   - This mirror itself subscribes through a relay. Forwarding every heartbeat at once keeps a longer chain from aging the names.
func (d *downstream) heartbeat(first bool) {
	session := d.upstream.session.Load()
	chained := session != nil && session.detour.Relays > 0
	for s := range d.sessions {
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
// accepted. The caller holds mu, which is released while the token is resolved.
func (d *downstream) refusal(ctx context.Context, secret string) *Event {
	if d.cfg.CheckSecret && d.cfg.Blocked != nil && secret == d.upstream.secret {
		// Check for a local block here, because the remote datacenter still accepts a token that is blocked in this one.
		if err := d.cfg.Blocked(secret); err != nil {
			return new(endWithoutFilter(err))
		}
	}
	for d.cfg.CheckSecret && secret != d.upstream.secret {
		other := &Event{End: EndDenied, Refused: RefusedOther}
		if d.cfg.MayShare == nil {
			return other
		}
		own, rights := d.upstream.secret, d.rightsVersion
		d.mu.Unlock()
		ok, err := d.cfg.MayShare(ctx, d.cfg.Datacenter, own, secret)
		d.mu.Lock()
		switch {
		case own != d.upstream.secret || rights != d.rightsVersion: // the token or ACLs changed while unlocked; retry
		case errors.Is(err, acl.ErrPending):
			return nil
		case errors.Is(err, ErrServerToken):
			d.unshared = time.Now()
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
