package view

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"consul.internal/model/changefeed"
)

// feedSession is the server's side of a session with a Feed. feed.mu guards outbox and
// the fields below it.
type feedSession struct {
	feed *Feed
	ctx  context.Context
	node string // the subscriber's node name, or ""
	once sync.Once
	outbox[*feedSubscription]

	subscriptions map[Subject]*feedSubscription
	waiting       []*feedSubscription // subscriptions whose position is ahead of this server's
	secret        string              // the token of the latest subscription; earlier ones may carry a former token
	tokenRefused  bool
	probeWaits    bool // the probe's reply waits for a transfer, because it proves that all earlier answers have arrived

	beaten      Position // of the last heartbeat
	aheadOfBeat bool     // a later position has been sent since
}

// feedSubscription is one session's subscription to one subject.
type feedSubscription struct {
	subscription
	session *feedSession
	ended   bool
	filter  Filter
	revised bool // the filter has changed since the last event
	service *Service
	visible bool   // the last event had a service or a document
	sent    any    // the version that was sent last; see change.to
	index   uint64 // raft index up to which added and removed names have been sent

	server bool // the subscriber is a server (Ask.Server)
}

// Send starts, replaces or stops a subscription, as the Ask requests.
func (s *feedSession) Send(a Ask) error {
	f := s.feed
	filter, rights, err := s.filterOf(a)
	f.mu.Lock()
	defer f.mu.Unlock()
	for err == nil && rights != f.rightsVersion { // ACLs changed while the token was being resolved
		f.mu.Unlock()
		filter, rights, err = s.filterOf(a)
		f.mu.Lock()
	}
	if _, open := f.sessions[s]; !open {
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
	if old != nil {
		s.drop(old)
	}
	if a.Stop {
		return nil
	}
	s.secret = a.Secret
	if err != nil {
		why := endWithoutFilter(err)
		if a.Subject != probeSubject() && !s.canAnswer(a.From) {
			why = Event{End: EndUnavailable} // the ACL token may be in log entries that this server has not applied yet
		}
		why.Subject, why.Seq, why.Position = a.Subject, a.Seq, f.life
		s.tokenRefused = s.tokenRefused || why.Refused == RefusedToken
		return s.end(why)
	}
	s.tokenRefused = false
	if len(s.subscriptions) >= f.cfg.Subjects {
		return s.end(Event{Subject: a.Subject, Seq: a.Seq, End: EndLimit})
	}
	sub := &feedSubscription{subscription: newSubscription(a), session: s, filter: filter}
	sub.held = old != nil && old.held
	s.subscriptions[a.Subject] = sub
	if f.subscriptions[a.Subject] == nil {
		f.subscriptions[a.Subject] = map[*feedSubscription]struct{}{}
	}
	f.subscriptions[a.Subject][sub] = struct{}{}
	if a.Subject.Kind == KindFull {
		return s.startFull(sub, a)
	}
	if !s.canAnswer(sub.from) {
		s.wait(sub)
	} else {
		s.markChanged(sub)
	}
	return nil
}

// filterOf resolves the Ask's ACL token to a filter. It also returns the rightsVersion read
// beforehand, so that the caller can detect a concurrent change. The feed's mu must not be held.
func (s *feedSession) filterOf(a Ask) (filter Filter, rights uint64, err error) {
	if a.Stop || a.More {
		return filter, s.feed.currentRights(), nil
	}
	rights = s.feed.currentRights()
	filter, err = s.feed.filterFor(s.ctx, a.Secret)
	return filter, rights, err
}

// canAnswer reports whether this server has caught up with a subscriber's position.
func (s *feedSession) canAnswer(from Position) bool {
	f := s.feed
	now := f.marker.done
	if f.deps.Applied != nil && f.marker.oldest() == nil {
		now.Index = max(now.Index, f.deps.Applied())
	}
	return f.dir.Ready() && f.life != Position{} && !now.before(from)
}

func (s *feedSession) wait(sub *feedSubscription) {
	sub.deadline = time.Now().Add(s.feed.cfg.Hold)
	s.waiting = append(s.waiting, sub)
	s.feed.waiting[s] = struct{}{}
	s.wake()
}

func (s *feedSession) drop(sub *feedSubscription) {
	if sub.full != nil && !sub.ended {
		s.feed.dropFull(sub)
	}
	sub.ended = true
	delete(s.subscriptions, sub.subject)
	all := s.feed.subscriptions[sub.subject]
	delete(all, sub)
	if len(all) == 0 {
		delete(s.feed.subscriptions, sub.subject)
	}
	if i := slices.Index(s.waiting, sub); i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
	}
	s.unmark(sub)
}

// markChanged queues an update for sub, whose content may have changed. It does nothing while sub waits for this server to catch
// up.
func (s *feedSession) markChanged(sub *feedSubscription) {
	if sub.subject == probeSubject() {
		s.markNames() // the probe's reply implies that the name index is current too
	}
	if sub.answered || !slices.Contains(s.waiting, sub) {
		s.mark(sub)
	}
}

// markNames queues a name index update if the subscriber is missing recent changes to it.
func (s *feedSession) markNames() {
	if sub := s.subscriptions[Subject{Kind: KindIndex}]; sub != nil && sub.answered && sub.index < s.feed.names.changed {
		s.mark(sub)
	}
}

// restart resends every subject in full after a reset or a change of epoch.
func (s *feedSession) restart() {
	s.beat = nil // but the parts of a begun event follow, or the subscriber would join them with the next one
	for _, sub := range s.subscriptions {
		if !sub.answered {
			continue // already queued, or waiting for this server to catch up
		}
		sub.answered, sub.from, sub.service = false, Position{}, nil
		s.markChanged(sub)
	}
	s.wake()
}

func (s *feedSession) Next(beat bool) (e Event, ok bool, again time.Time, err error) {
	f := s.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, open := f.sessions[s]; !open {
		return Event{}, false, time.Time{}, s.cause()
	}
	now := time.Now()
	s.retry(now)
	s.resumeProbe()
	if e, ok = s.nextEvent(now, beat); !ok && s.owesHeartbeat() {
		e, ok = s.nextEvent(now, true)
	}
	if ok {
		return e, true, time.Time{}, nil
	}
	for _, sub := range s.waiting {
		if again.IsZero() || sub.deadline.Before(again) {
			again = sub.deadline
		}
	}
	return Event{}, false, again, nil
}

// nextEvent returns the next event of the outbox, and notes whether it is ahead of the last heartbeat.
func (s *feedSession) nextEvent(now time.Time, beat bool) (Event, bool) {
	if beat {
		s.markNames() // a heartbeat implies that the name index is current too
	}
	e, ok := s.next(now, beat, s.heartbeat, s.events)
	if e.Heartbeat {
		s.beaten, s.aheadOfBeat = e.Position, false
	} else if s.beaten.before(e.Position) {
		s.aheadOfBeat = true
	}
	return e, ok
}

// owesHeartbeat reports whether a remote server has got a position up to which its other names are not confirmed. Its client agents learn
// that position, and accept no older answer to a first lookup. They would wait for the next regular heartbeat, which one lost packet on a
// far path delays beyond the deadline of G1. A heartbeat right behind the event shares its packet.
func (s *feedSession) owesHeartbeat() bool {
	full := s.subscriptions[fullSubject()]
	return s.aheadOfBeat && full != nil && full.server
}

// resumeProbe queues the probe again when it no longer waits for a transfer.
func (s *feedSession) resumeProbe() {
	if !s.probeWaits || s.transfersUpdate() {
		return
	}
	s.probeWaits = false
	if sub := s.subscriptions[probeSubject()]; sub != nil {
		s.markChanged(sub)
	}
}

// heartbeat returns a heartbeat with the feed's position.
func (s *feedSession) heartbeat(now time.Time) *pendingBeat {
	s.feed.replies.expire(now)
	p := &pendingBeat{position: s.feed.marker.done, age: s.feed.deps.LeaderAge()}
	if !s.feed.dir.Ready() {
		p.position = Position{}
	}
	return p
}

// retry resumes the waiting subscriptions that this server has caught up with, and ends any that
// have timed out.
func (s *feedSession) retry(now time.Time) {
	if len(s.waiting) == 0 {
		return
	}
	for _, sub := range slices.Clone(s.waiting) {
		switch {
		case s.canAnswer(sub.from):
			s.waiting = slices.DeleteFunc(s.waiting, func(o *feedSubscription) bool { return o == sub })
			s.markChanged(sub)
		case !now.Before(sub.deadline):
			s.drop(sub)
			// bounded by len(s.waiting), so skip the maxEnds check
			s.ends = append(s.ends, Event{Subject: sub.subject, Seq: sub.seq, End: EndUnavailable})
		}
	}
	if len(s.waiting) == 0 {
		delete(s.feed.waiting, s)
	}
}

// events returns the events that bring a subscriber up to date.
func (s *feedSession) events(sub *feedSubscription) []Event {
	f := s.feed
	if sub.full != nil {
		return s.fullEvents(sub)
	}
	if s.mustForget(sub) {
		s.deny(sub, Event{End: EndDenied})
		return nil
	}
	if k := sub.subject.Kind; k == KindService || k == KindEndpoints || k.isDocument() {
		if sub.answered && !sub.visible && sub.transferred == nil && !s.mayRead(sub) {
			return nil // do not reveal that a hidden subject changed
		}
	}
	if !sub.transfer.empty() {
		return nil
	}
	if sub.subject == probeSubject() && s.transfersUpdate() {
		s.probeWaits = true
		return nil
	}
	what, shared := s.change(sub)
	shared = shared && sub.transferred == nil
	a := f.replies.get(what)
	if a == nil || !shared {
		a = s.answer(sub)
		if shared {
			f.replies.put(what, a)
		}
	}
	events := a.eventsFor(sub.seq, f.life, f.deps.LeaderAge())
	switch {
	case !sub.mayTransfer(events):
	case a.service != nil:
		return s.transferUpdate(sub, events, snapshot{service: a.service}, time.Now())
	case sub.subject.Kind == KindIndex && events[0].Reset:
		return s.transferUpdate(sub, events, snapshot{names: f.everyName(), at: f.life}, time.Now())
	}
	sub.service, sub.visible, sub.sent, sub.index = a.service, a.visible, what.to, f.life.Index
	sub.from, sub.sum = Position{}, 0
	sub.noteAnswer()
	return events
}

// mayRead reports whether the service, endpoints or document that sub names exists and is at least partly readable by the
// subscriber.
func (s *feedSession) mayRead(sub *feedSubscription) bool {
	if sub.subject.Kind.isDocument() {
		return sub.filter.document(s.feed.dir.documents.load(sub.subject)) != nil
	}
	return sub.filter.service(s.feed.dir.service(sub.subject)) != nil
}

// change returns the reply cache key for the update that sub needs. shared reports whether other subscribers can use the same
// reply. It is false if the reply depends on content that this subscriber has from an earlier session.
func (s *feedSession) change(sub *feedSubscription) (c change, shared bool) {
	f := s.feed
	c = change{subject: sub.subject, rules: sub.filter.Rules}
	switch sub.subject.Kind {
	case KindService, KindEndpoints:
		c.to = f.dir.service(sub.subject)
	case KindNode:
		c.to = f.dir.Node(sub.subject.Name)
	case KindAddress:
		if a, ok := parseAddr(sub.subject.Name); ok {
			c.to = f.dir.Address(a)
		}
	case KindIndex:
		c.to = f.life.Index
		if from, ok := s.namesFrom(sub); ok {
			c.from = from
		}
		return c, true
	case KindZone:
		c.to, c.from = f.dir.documents.load(sub.subject), sub.sum
		if sub.answered && sub.visible {
			c.from = sub.sent
		}
		return c, true
	default:
		c.to = f.dir.documents.load(sub.subject)
		return c, true // a document is always sent in full
	}
	switch {
	case sub.answered:
		c.from = sub.sent
	case s.resumes(sub):
		return c, false
	case s.hasSum(sub):
		c.from = sub.sum
	}
	return c, true
}

// answer returns the reply that brings a subscriber up to date.
func (s *feedSession) answer(sub *feedSubscription) *reply {
	f := s.feed
	e := Event{Subject: sub.subject}
	var service *Service
	switch sub.subject.Kind {
	case KindService, KindEndpoints:
		service = sub.filter.service(f.dir.service(sub.subject))
		s.serviceEvent(sub, &e, service)
	case KindNode:
		n := sub.filter.node(f.dir.Node(sub.subject.Name))
		if n == nil || sub.answered || !s.upToDate(sub, n.Index) {
			e.Reset = true
			if n != nil {
				e.Changes = []changefeed.Change{{Op: changefeed.NodeSet, Node: n.Node}}
			}
		}
	case KindAddress:
		e.Reset = true
		if a, ok := parseAddr(sub.subject.Name); ok {
			e.Changes = sub.filter.address(f.dir.Address(a)).changes()
		}
	case KindIndex:
		s.indexEvent(sub, &e)
	case KindZone:
		e.Reset, e.Changes = s.zonePatch(sub, zoneOf(sub.filter.document(f.dir.documents.load(sub.subject))))
	default:
		e.Filtered = sub.subject.Kind == KindZones && sub.filter.Zone != nil
		e.Reset, e.Changes = true, documentChanges(sub.filter.document(f.dir.documents.load(sub.subject)))
	}
	return newReply(e, service)
}

// mustForget reports whether ACLs require the subscriber to delete its data for sub. That is the case if the token has lost the
// right to read the data. For the name index, the token needs the right to read all names.
func (s *feedSession) mustForget(sub *feedSubscription) bool {
	dir := s.feed.dir
	switch {
	case sub.subject.Kind == KindZones, sub.subject.Kind == KindQueries: // the subscriber gets a filtered or empty list instead
		return false
	case sub.filter.allowsAll() && sub.subject.Kind != KindZone:
		return false
	case sub.subject.Kind == KindIndex:
		return true // the subscriber can still subscribe to individual names
	case !sub.revised:
		return false
	}
	sub.revised = false
	switch sub.subject.Kind {
	case KindAddress:
		a, ok := parseAddr(sub.subject.Name)
		return ok && dir.Address(a) != nil && sub.filter.address(dir.Address(a)) == nil
	case KindNode:
		n := dir.Node(sub.subject.Name)
		return n != nil && sub.filter.node(n) == nil
	}
	return s.feed.present(sub.subject) && !s.mayRead(sub)
}

// resumes reports whether a subscriber can resume from its log position in an earlier session. The ring must hold all changes since
// that position. The result is false if the subscriber sent a fingerprint of its data, which is more reliable: after the servers'
// disks are rolled back, a position refers to a different history.
func (s *feedSession) resumes(sub *feedSubscription) bool {
	// With ACL filtering, the old content may omit names that have since become readable.
	if s.feed.deps.FilterFor != nil || sub.complete || sub.sum != 0 {
		return false
	}
	return sub.from.Cluster != "" && sub.from.sameLife(s.feed.life) && sub.from.Index >= s.feed.ring.floor
}

// hasSum reports whether a subscriber has sent the fingerprint of content from this epoch.
func (s *feedSession) hasSum(sub *feedSubscription) bool {
	return sub.sum != 0 && !sub.complete && sub.from.sameLife(s.feed.life)
}

// upToDate reports whether a reconnecting subscriber already has the change at the given index.
func (s *feedSession) upToDate(sub *feedSubscription, index uint64) bool {
	return s.resumes(sub) && index <= sub.from.Index
}

func (s *feedSession) serviceEvent(sub *feedSubscription, e *Event, now *Service) {
	f := s.feed
	old := sub.service
	switch {
	case sub.transferred != nil:
		e.Changes = sub.transferred.serviceChanges(now)
		return
	case now == nil:
		e.Reset = true
		return
	case sub.answered && old != nil:
		e.Changes = difference(old, now)
	case !sub.answered && s.upToDate(sub, now.Index):
		e.Changes = now.withRules(nil)
		return
	case !sub.answered && s.resumes(sub):
		if e.Changes = memberChanges(now, f.ring.memberKeys(sub.subject, sub.from.Index)); len(e.Changes) <= len(now.Instances) {
			e.Changes = now.withRules(e.Changes)
			return
		}
	case s.hasSum(sub) && sub.sum == now.sum():
		e.Changes = now.unchanged()
	default:
		e.Reset = true
	}
	if e.Reset || len(e.Changes) > len(now.Instances) {
		e.Reset, e.Changes = true, now.changes()
	}
}

// namesFrom returns the log position of the subscriber's copy of the name index. It reports
// false if the ring does not reach back that far.
func (s *feedSession) namesFrom(sub *feedSubscription) (uint64, bool) {
	r := &s.feed.ring
	switch {
	case sub.answered:
		return sub.index, sub.index >= r.floor
	case s.hasSum(sub):
		return r.findNames(sub.sum)
	}
	return sub.from.Index, s.resumes(sub) // older agents send no sum
}

func (s *feedSession) indexEvent(sub *feedSubscription, e *Event) {
	if f, had := s.feed, sub.transferred; had != nil {
		if had.at.sameLife(f.life) && had.at.Index >= f.ring.floor { // much cheaper than the comparison
			e.Added, e.Removed = f.ring.nameChanges(had.at.Index)
		} else {
			e.Added, e.Removed = had.nameChanges(f.everyName())
		}
		return
	}
	if from, ok := s.namesFrom(sub); ok {
		e.Added, e.Removed = s.feed.ring.nameChanges(from)
		return
	}
	e.Reset, e.Added = true, s.feed.everyName()
}

// cause returns why the session has ended.
func (s *feedSession) cause() error {
	if err := context.Cause(s.ctx); err != nil {
		return err
	}
	if s.feed.closed {
		return errFeedClosed
	}
	return errSessionClosed
}

var errSessionClosed = errors.New("the agent's stream of catalog updates is closed")

// Refused implements Subscriber. It returns an error after the Feed was closed.
func (s *feedSession) Refused() error {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	if s.feed.closed {
		return errFeedClosed
	}
	return nil
}

func (s *feedSession) Close() error {
	s.once.Do(func() {
		close(s.ended)
		f := s.feed
		f.mu.Lock()
		defer f.mu.Unlock()
		s.waiting, s.queue = nil, nil // clear these first so that drop need not search them
		for _, sub := range s.subscriptions {
			s.drop(sub)
		}
		delete(f.sessions, s)
		delete(f.waiting, s)
		s.wake()
	})
	return nil
}
