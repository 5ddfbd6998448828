package view

import (
	"context"
	"sync"
	"time"

	"consul.internal/internal/fault"
)

// relaySession is the server's side of a session with a Relay. The mirror's mu guards
// outbox and the fields below it.
type relaySession struct {
	m      *Mirror
	cfg    FeedConfig
	ctx    context.Context
	server bool // the subscriber is a server, which may relay the names in turn
	once   sync.Once
	outbox[*relaySubscription]

	subscriptions map[Subject]*relaySubscription
	unconfirmed   int      // number of subscriptions that are unconfirmed
	deferred      bool     // some subscription may have been dequeued without an answer; downstream.heartbeat requeues it
	failed        error    // if non-nil, why the session must end
	newest        Position // highest position of the changes sent so far
	beaten        Position // position of the last heartbeat sent

	asOf time.Time // when the names were current according to the last heartbeat with a position
}

// Send starts, replaces or stops a subscription, as the Ask requests.
func (s *relaySession) Send(a Ask) error {
	m := s.m
	m.mu.Lock()
	defer m.mu.Unlock()
	var refusal *Event
	if !a.Stop && !a.More {
		refusal = m.downstream.refusal(s.ctx, a.Secret)
		if refusal == nil && a.Subject == QueriesSubject() {
			refusal = m.downstream.queriesRefusal(s.ctx, a.Secret)
		}
	}
	if _, open := m.downstream.sessions[s]; !open {
		return s.cause()
	}
	if !a.Subject.Valid() {
		return errInvalidSubject(a.Subject)
	}
	if a.More {
		s.continueFull(a)
		return nil
	}
	old := s.subscriptions[a.Subject]
	doubted := old != nil && old.unconfirmed
	if old != nil {
		if e := old.entry; e != nil { // keep the entry for the new subscription, also if its name has just been deleted
			e.pins++
			defer m.entries.unpin(e)
		}
		s.drop(old)
	}
	if a.Stop {
		return nil
	}
	if !a.Subject.Kind.mayRelay() {
		refusal = &Event{End: EndDenied}
	}
	if refusal != nil {
		refusal.Subject, refusal.Seq = a.Subject, a.Seq
		return s.end(*refusal)
	}
	if len(s.subscriptions) >= s.cfg.Subjects {
		return s.end(Event{Subject: a.Subject, Seq: a.Seq, End: EndLimit})
	}
	sub := &relaySubscription{subscription: newSubscription(a), session: s}
	sub.held, sub.renews = old != nil && old.held, old != nil && (old.answered || old.renews)
	if a.Subject.Kind == KindFull {
		return s.startFull(sub, a)
	}
	if a.Subject.Kind == KindIndex {
		if m.downstream.indexEnded() { // without a reply, the subscriber would consider the datacenter lost
			return s.end(m.downstream.indexEnd(sub))
		}
	} else {
		e, err := m.entries.want(a.Subject)
		if err == nil && !e.reserved {
			m.entries.settle(e)
			err = fault.Newf(fault.RateLimited,
				"this server has no subscriptions left for services and nodes of other datacenters; use another server")
		}
		if err != nil {
			return s.end(Event{Subject: a.Subject, Seq: a.Seq, End: EndLimit})
		}
		e.pins++
		if e.relayed == nil {
			e.relayed = map[*relaySubscription]struct{}{}
		}
		e.relayed[sub] = struct{}{}
		sub.entry = e
	}
	s.subscriptions[a.Subject] = sub
	s.mark(sub)
	if v := sub.value(); doubted && (v == nil || !m.upstream.current(v)) {
		sub.doubt()
	}
	hurry := a.Hurry || (m.upstream.outOfReach() && a.Subject != QueriesSubject() && m.index.lacks(a.Subject.hash(), nil))
	if hurry && sub.entry != nil && s.current(sub, m.deps.Clock.Now()) == nil && len(s.ends) < maxEnds/2 {
		return s.end(Event{Subject: a.Subject, Seq: a.Seq, Unknown: true})
	}
	return nil
}

// mustEnd queues the end of a subscription that was dropped. If the outbox is full, it ends the session instead, because heartbeats
// would go on confirming the subscriber's value.
func (s *relaySession) mustEnd(e Event) {
	if err := s.end(e); err != nil {
		s.failed = err
		s.wake()
	}
}

func (s *relaySession) drop(sub *relaySubscription) {
	delete(s.subscriptions, sub.subject)
	delete(s.m.full.relayed, sub)
	if sub.unconfirmed {
		sub.unconfirmed = false
		s.unconfirmed--
	}
	s.unmark(sub)
	if e := sub.entry; e != nil {
		delete(e.relayed, sub)
		s.m.entries.unpin(e)
	}
}

func (s *relaySession) Next(beat bool) (e Event, ok bool, again time.Time, err error) {
	m := s.m
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, open := m.downstream.sessions[s]; !open || s.failed != nil {
		return Event{}, false, time.Time{}, s.cause()
	}
	now := m.deps.Clock.Now()
	e, ok = s.next(now, beat, s.heartbeat, func(sub *relaySubscription) []Event {
		events := s.events(sub, now)
		s.deferred = s.deferred || !sub.answered
		return events
	})
	if ok {
		s.noteSent(e)
	}
	return e, ok, time.Time{}, nil
}

func (s *relaySession) noteSent(e Event) {
	switch {
	case e.Position == Position{}:
	case e.Heartbeat:
		s.beaten = e.Position
	default:
		s.newest.raise(e.Position)
	}
}

// heartbeat returns a heartbeat carrying the mirror's position. The position is omitted while no server serves the mirror or any
// subscription is unconfirmed. A heartbeat without a position shows only that this server is alive, and how long the remote
// datacenter has been unresponsive.
func (s *relaySession) heartbeat(now time.Time) *pendingBeat {
	session := s.m.upstream.session.Load()
	if session == nil || !session.serves || s.unconfirmed > 0 || session.beat.Load() == nil {
		return &pendingBeat{age: max(0, now.Sub(s.m.judge.verdict(now).Since()))}
	}
	b := session.beat.Load()
	if s.server && b.position.before(s.newest) { // the subscriber may be catching up
		s.m.upstream.catchUp()
	}
	s.asOf = b.asOf
	return &pendingBeat{position: b.position, age: max(0, now.Sub(b.asOf))}
}

// current returns the value to send for sub, or nil if none is ready. In that case, the mirror's
// next change or heartbeat queues the subscription again.
func (s *relaySession) current(sub *relaySubscription, now time.Time) *value {
	m := s.m
	v := sub.value()
	if v == nil {
		return nil
	}
	connected := m.upstream.connected()
	if connected && !m.upstream.current(v) {
		return nil // the active session will soon confirm or replace v
	}
	if sub.answered || !v.resume().before(sub.from) || (sub.entry == nil && sub.complete) {
		return v
	}
	if !connected {
		return nil
	}
	m.upstream.catchUp()
	if sub.deadline.IsZero() {
		sub.deadline = now.Add(s.cfg.Hold)
	}
	if now.After(sub.deadline) {
		s.drop(sub)
		s.mustEnd(Event{Subject: sub.subject, Seq: sub.seq, End: EndUnavailable})
		return nil
	}
	return nil
}

// events returns the events that bring a subscriber up to date.
func (s *relaySession) events(sub *relaySubscription, now time.Time) []Event {
	if sub.full != nil {
		return s.fullEvents(sub, now)
	}
	v := s.current(sub, now)
	if v == nil || !sub.transfer.empty() {
		return nil
	}
	st := v.state(now, s.m.cfg.StaleAfter)
	e := Event{Subject: sub.subject, Seq: sub.seq, Position: v.resume(), LeaderAge: st.Age}
	first, last := !sub.answered, sub.last
	sub.last = v
	if sub.entry == nil {
		return s.indexEvents(sub, e, now)
	}
	same := last != nil && last.content == v.content
	hasSum := first && !sub.complete && sub.sum != 0 && sub.from.sameLife(v.position)
	switch {
	case sub.transferred != nil:
		e.Changes = sub.transferred.serviceChanges(v.service)
	case hasSum && sub.sum == sub.entry.sumOf(v.service):
		e.Changes = v.service.unchanged()
	case !first && same && last.position.sameLife(v.position):
		return nil // unchanged; heartbeats keep the subscriber's copy fresh
	case !first && last.service != nil && v.service != nil && last.position.sameLife(v.position):
		e.Changes = difference(last.service, v.service)
		if len(e.Changes) > len(v.service.Instances) {
			e.Reset, e.Changes = true, v.changes()
		}
	default:
		e.Reset, e.Changes = true, v.changes()
	}
	events := split(e)
	if v.service != nil && sub.mayTransfer(events) {
		return s.transferUpdate(sub, events, snapshot{service: v.service}, now)
	}
	sub.noteAnswer()
	return events
}

// sumOf returns the fingerprint of s, a version of e's service. The result is cached, so that it is computed once for all
// reconnecting agents.
func (e *entry) sumOf(s *Service) uint64 {
	if e.summed != s {
		e.summed, e.sum = s, s.sum()
	}
	return e.sum
}

func (s *relaySession) indexEvents(sub *relaySubscription, e Event, now time.Time) []Event {
	n, had := sub.index, sub.transferred
	sub.index = indexChanges{}
	switch {
	case had != nil && n.reset:
		e.Added, e.Removed = had.nameChanges(s.m.index.everyName())
	case had == nil && (!sub.answered || n.reset):
		e.Reset, e.Added = true, s.m.index.everyName()
	case had == nil && len(n.added)+len(n.removed) == 0:
		return nil
	default:
		e.Added, e.Removed = n.added, n.removed
	}
	events := split(e)
	if e.Reset && sub.mayTransfer(events) {
		return s.transferUpdate(sub, events, snapshot{names: e.Added}, now)
	}
	sub.noteAnswer()
	return events
}

// cause returns why the session has ended.
func (s *relaySession) cause() error {
	switch {
	case s.failed != nil:
		return s.failed
	case s.m.life.Err() != nil:
		return errFeedClosed
	case context.Cause(s.ctx) != nil:
		return context.Cause(s.ctx)
	}
	return errSessionClosed
}

func (s *relaySession) Refused() error {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	if s.m.life.Err() != nil {
		return errFeedClosed
	}
	return s.failed
}

func (s *relaySession) Close() error {
	s.once.Do(func() {
		close(s.ended)
		m := s.m
		m.mu.Lock()
		defer m.mu.Unlock()
		s.queue = nil
		for _, sub := range s.subscriptions {
			s.drop(sub)
		}
		delete(m.downstream.sessions, s)
		s.wake()
	})
	return nil
}
