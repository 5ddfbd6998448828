package view

import (
	"context"

	"consul.internal/internal/fault"
)

// Relay serves subscriptions from a Mirror, so that local agents share a single subscription to
// each name in a remote datacenter. Positions are passed through unchanged, so a
// subscriber can resume at any other server.
type Relay struct {
	m   *Mirror
	cfg FeedConfig
}

// NewRelay returns a Relay that serves subscriptions from m, within the limits in cfg.
func NewRelay(m *Mirror, cfg FeedConfig) *Relay { return &Relay{m, cfg} }

// errNotDirect prevents loops: two relays that subscribe to each other would get no
// changes.
var errNotDirect = fault.Newf(fault.Unavailable,
	"this server cannot relay catalog updates of the remote datacenter, because it is not connected to it; use another server")

// ErrRelayed is returned by a relay whose own relay chain (Detour) exceeds the subscriber's limit. Unlike errNotDirect, it shows
// that the remote datacenter is up.
var ErrRelayed = fault.Newf(fault.Unavailable,
	"this server cannot relay catalog updates of the remote datacenter, because it gets them from a third datacenter; use another server")

// Subscribe opens a non-blocking session for a transport to drive. See Feed.Subscribe for the constraints on wake.
//
// limit is nil for a client agent. A server sets it to the longest relay chain that it accepts between this relay and the remote
// datacenter. A server's session ends when this relay's upstream session ends.
func (r *Relay) Subscribe(ctx context.Context, limit *Detour, wake func()) (Subscriber, error) {
	m := r.m
	s := &relaySession{m: m, cfg: r.cfg, ctx: ctx, server: limit != nil, subscriptions: map[Subject]*relaySubscription{}}
	s.wake, s.ended = wake, make(chan struct{})
	m.mu.Lock()
	defer m.mu.Unlock()
	switch session := m.upstream.path(); {
	case m.life.Err() != nil, m.phase == phaseClosed:
		return nil, errFeedClosed
	case s.server && session == nil:
		return nil, errNotDirect
	case s.server && !session.detour.within(*limit):
		return nil, ErrRelayed
	case len(m.downstream.sessions) >= r.cfg.Sessions:
		return nil, fault.Newf(fault.RateLimited,
			"this server sends catalog updates to %d subscribers, which is its limit; use another server", len(m.downstream.sessions))
	}
	m.downstream.sessions[s] = struct{}{}
	return s, nil
}

// relaySubscription is one relay session's subscription to one subject.
type relaySubscription struct {
	subscription
	session     *relaySession
	entry       *entry // nil for the name index and for KindFull
	unconfirmed bool   // answered earlier, but the mirror's session does not confirm the value now
	renews      bool   // replaces a subscription whose value the subscriber still holds, and which heartbeats still confirm
	last        *value
	index       indexChanges // unsent changes to the name index
	sending     bool         // for KindFull: the copy is being served, so changes are queued
}

// indexChanges accumulates changes to the name index since the last event.
type indexChanges struct {
	reset          bool
	added, removed []uint64
}

// maxIndexChanges is how many changes are buffered for a slow subscriber. Beyond that, the whole
// name index is resent instead.
const maxIndexChanges = 4096

// value returns the mirror's value of sub's subject, or nil.
func (sub *relaySubscription) value() *value {
	if sub.entry == nil {
		return sub.session.m.index.absent
	}
	return sub.entry.value.Load()
}

// doubt marks an answered or renewed subscription as unconfirmed, so that the session's heartbeats carry no position. That includes a
// heartbeat that is already queued, because the last change before it may now stay unsent.
func (sub *relaySubscription) doubt() {
	if (!sub.answered && !sub.renews) || sub.unconfirmed || sub.full != nil {
		return
	}
	s := sub.session
	sub.unconfirmed = true
	s.unconfirmed++
	if s.beat != nil {
		s.beat, s.beatNow = nil, true
	}
}

// confirmed clears sub.unconfirmed if the mirror's active session has confirmed the value. Once
// all of a session's subscriptions are confirmed, it triggers an immediate heartbeat, so that the
// subscriber's names do not turn stale before the next regular one.
func (sub *relaySubscription) confirmed(current bool) {
	if !sub.unconfirmed || !current {
		return
	}
	sub.unconfirmed = false
	s := sub.session
	s.unconfirmed--
	if s.unconfirmed == 0 {
		s.beatNow = true
		s.wake()
	}
}

// endRelayed ends all subscriptions to an entry that the mirror removes.
func (e *entry) endRelayed(why Event) {
	for sub := range e.relayed {
		sub.end(why)
	}
}

func (sub *relaySubscription) end(why Event) {
	s := sub.session
	s.drop(sub)
	s.mustEnd(sub.endEvent(why))
}

// add merges in newer changes. The latest change to each name wins.
func (n *indexChanges) add(added, removed []uint64) {
	n.added = append(without(n.added, removed), added...)
	n.removed = append(without(n.removed, added), removed...)
}

func without(list, removed []uint64) []uint64 {
	if len(list) == 0 || len(removed) == 0 {
		return list
	}
	set := make(map[uint64]struct{}, len(removed))
	for _, h := range removed {
		set[h] = struct{}{}
	}
	var out []uint64
	for _, h := range list {
		if _, there := set[h]; !there {
			out = append(out, h)
		}
	}
	return out
}
