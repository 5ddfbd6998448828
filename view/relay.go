package view

import (
	"context"

	"consul.internal/internal/fault"
)

// Relay serves subscriptions from a Mirror, so that the agents of a datacenter share
// one subscription to each name of another one. Tokens are those of the other
// datacenter, so that a subscriber can continue at any other server.
type Relay struct {
	m   *Mirror
	cfg FeedConfig
}

// NewRelay returns a Relay for a mirror.
func NewRelay(m *Mirror, cfg FeedConfig) *Relay { return &Relay{m, cfg} }

// errNotDirect prevents loops: two relays that subscribe to each other would get no
// changes.
var errNotDirect = fault.Newf(fault.Unavailable, "this server cannot pass on catalog updates of the remote datacenter, because it is not connected to it; use another server")

// Session opens a session whose Recv blocks. With direct, it lasts only while the
// mirror's own session is with a server of the datacenter and not with another relay.
func (r *Relay) Session(ctx context.Context, direct bool) (Session, error) {
	return sessionOf(r.polled(ctx, direct))
}

func (r *Relay) polled(ctx context.Context, direct bool) (*polled, error) {
	return newPolled(ctx, r.cfg.Heartbeat, func(wake func()) (*relaySession, error) { return r.subscribe(ctx, direct, wake) })
}

// Subscribe opens a session for a transport; wake is as for Feed.Subscribe.
func (r *Relay) Subscribe(ctx context.Context, direct bool, wake func()) (Subscriber, error) {
	s, err := r.subscribe(ctx, direct, wake)
	if err != nil {
		return nil, err // not a nil *relaySession in an interface
	}
	return s, nil
}

func (r *Relay) subscribe(ctx context.Context, direct bool, wake func()) (*relaySession, error) {
	m := r.m
	s := &relaySession{m: m, cfg: r.cfg, ctx: ctx, direct: direct, subscriptions: map[Subject]*relaySubscription{}}
	s.wake, s.ended = wake, make(chan struct{})
	m.mu.Lock()
	defer m.mu.Unlock()
	switch session := m.conn.session.Load(); {
	case m.life.Err() != nil, m.opened && !m.open:
		return nil, errFeedClosed
	case direct && (session == nil || !session.direct):
		return nil, errNotDirect
	case len(m.relaySessions) >= r.cfg.Sessions:
		return nil, fault.Newf(fault.RateLimited, "this server sends catalog updates to %d subscribers, which is its limit; use another server", len(m.relaySessions))
	}
	m.relaySessions[s] = struct{}{}
	return s, nil
}

// relaySubscription is a subscription of one session to one subject.
type relaySubscription struct {
	subscription
	session     *relaySession
	secret      string
	entry       *entry // nil for the name index
	unconfirmed bool   // answered, but not confirmed since the mirror has a new session
	last        *value
	index       indexChanges // changes of the name index that are not sent yet
}

// indexChanges are the changes of the name index since the last event.
type indexChanges struct {
	reset          bool
	added, removed []uint64
}

// maxIndexChanges is how many changes are collected for a slow subscriber. If there are
// more, it gets the whole index again.
const maxIndexChanges = 4096

// relayEntry marks an entry that may have changed for its subscribers.
func (m *Mirror) relayEntry(e *entry) {
	for sub := range e.relayed {
		sub.confirmed(m.conn.current(e.value.Load()))
		sub.session.mark(sub)
	}
}

// confirmed notes that the mirror's present session has confirmed what was sent. After
// the last confirmation a heartbeat tells the subscriber, for whom the names would
// otherwise turn stale before the next one.
func (sub *relaySubscription) confirmed(current bool) {
	if !sub.unconfirmed || !current {
		return
	}
	sub.unconfirmed = false
	s := sub.session
	if s.unconfirmed--; s.unconfirmed == 0 {
		s.beatNow = true
		s.wake()
	}
}

// relayNewSession marks everything that was sent as unconfirmed, because the mirror has
// a new session.
func (m *Mirror) relayNewSession() {
	for s := range m.relaySessions {
		for _, sub := range s.subscriptions {
			if sub.answered && !sub.unconfirmed {
				sub.unconfirmed = true
				s.unconfirmed++
			}
		}
	}
}

// relaySessionLost ends the sessions that need the mirror's own session. The others get
// the last known answers.
func (m *Mirror) relaySessionLost() {
	for s := range m.relaySessions {
		for _, sub := range s.subscriptions {
			if !sub.answered {
				s.mark(sub)
			}
		}
		if s.direct {
			s.failed = errNotDirect
			s.wake()
		}
	}
}

// endRelayed ends all subscriptions to an entry that the mirror removes.
func (e *entry) endRelayed(why Event) {
	for sub := range e.relayed {
		s := sub.session
		s.drop(sub)
		why.Subject, why.Seq = sub.subject, sub.seq
		_ = s.end(why) // if the outbox is full, the missing heartbeats end the session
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
			why := Event{End: EndLimit}
			if m.index.refused {
				why = Event{End: EndDenied, Refused: RefusedToken}
			}
			why.Subject, why.Seq = sub.subject, sub.seq
			s.drop(sub)
			_ = s.end(why) // see endRelayed
			continue
		}
		sub.confirmed(m.conn.current(m.index.absent))
		n := &sub.index
		if reset || len(n.added)+len(n.removed)+len(added)+len(removed) > maxIndexChanges {
			*n = indexChanges{reset: true}
		} else if !n.reset {
			n.add(added, removed)
		}
		s.mark(sub)
	}
}

// add adds further changes. Only the last change of a name counts.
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
