package gossip

import (
	"context"
	"sync"

	"consul.internal/internal/notify"
	"github.com/hashicorp/serf/serf"
)

// Kind identifies what an Event reports.
type Kind uint8

const (
	Joined  Kind = iota + 1 // the member is alive
	Failed                  // the member stopped answering; confirm with a probe before acting
	Left                    // the member has left, or an operator has removed it
	Updated                 // the member's tags or address changed
	Reaped                  // the member was forgotten
	User                    // a user event
	Resync                  // events were dropped; call Members
)

func (k Kind) String() string {
	names := []string{"", "joined", "failed", "left", "updated", "reaped", "user", "resync"}
	if int(k) >= len(names) {
		return "unknown"
	}
	return names[k]
}

// UserEvent is a message that an operator or a server sends to all members.
type UserEvent struct {
	LTime    uint64 // Lamport time
	Name     string
	Payload  []byte
	Coalesce bool
}

// Event is a change in the pool or a user event.
type Event struct {
	Kind   Kind
	Member Member    // for all kinds except User and Resync
	User   UserEvent // for User
}

const (
	// maxPending is the maximum number of members with unread events. Beyond that, the pending
	// member events are replaced by a single Resync.
	maxPending = 4096
	// maxUserEvents is the maximum number of unread user events. Older ones are dropped.
	maxUserEvents = 256
	// serfBuffer is large enough for every event that serf can still send after the reader stops.
	// Serf's two internal buffers hold 1,024 and 2,048 events.
	serfBuffer = 4096
)

// queue buffers unread events, keeping only the latest one for each member.
type queue struct {
	mu      sync.Mutex
	pending map[string]Event
	order   []string
	users   []UserEvent
	resync  bool
	dropped uint64
	max     int
	wake    chan struct{}
	out     chan Event
	serf    chan serf.Event // receives serf's events
}

func newQueue() *queue {
	return &queue{
		pending: map[string]Event{}, max: maxPending, wake: make(chan struct{}, 1),
		out: make(chan Event), serf: make(chan serf.Event, serfBuffer),
	}
}

// put adds an event. It never blocks.
func (q *queue) put(e Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case e.Kind == User:
		if len(q.users) >= maxUserEvents {
			q.users = append(q.users[:0], q.users[1:]...)
			q.dropped++
		}
		q.users = append(q.users, e.User)
	case q.resync: // the reader will call Members
	default:
		old, waiting := q.pending[e.Member.Name]
		if !waiting && len(q.order) >= q.max {
			clear(q.pending)
			q.order, q.resync = nil, true
			break
		}
		if waiting && old.Kind == Joined && e.Kind == Updated {
			e.Kind = Joined
		}
		if !waiting {
			q.order = append(q.order, e.Member.Name)
		}
		q.pending[e.Member.Name] = e
	}
	notify.Signal(q.wake)
}

func (q *queue) take() (Event, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.resync {
		q.resync = false
		return Event{Kind: Resync}, true
	}
	if len(q.order) > 0 {
		name := q.order[0]
		q.order = q.order[1:]
		e := q.pending[name]
		delete(q.pending, name)
		return e, true
	}
	if len(q.users) > 0 {
		u := q.users[0]
		q.users = q.users[1:]
		return Event{Kind: User, User: u}, true
	}
	return Event{}, false
}

// deliver sends queued events to q.out until ctx is done.
func (q *queue) deliver(ctx context.Context) {
	for {
		e, ok := q.take()
		if !ok {
			select {
			case <-q.wake:
				continue
			case <-ctx.Done():
				return
			}
		}
		select {
		case q.out <- e:
		case <-ctx.Done():
			return
		}
	}
}

// translate converts a serf event into zero or more Events.
func translate(e serf.Event) []Event {
	switch e := e.(type) {
	case serf.MemberEvent:
		kind, ok := map[serf.EventType]Kind{
			serf.EventMemberJoin: Joined, serf.EventMemberLeave: Left, serf.EventMemberFailed: Failed,
			serf.EventMemberUpdate: Updated, serf.EventMemberReap: Reaped,
		}[e.Type]
		if !ok {
			return nil
		}
		out := make([]Event, len(e.Members))
		for i, m := range e.Members {
			out[i] = Event{Kind: kind, Member: fromSerf(m)}
		}
		return out
	case serf.UserEvent:
		return []Event{{Kind: User, User: UserEvent{LTime: uint64(e.LTime), Name: e.Name, Payload: e.Payload, Coalesce: e.Coalesce}}}
	}
	return nil
}
