package view

import (
	"slices"
	"time"

	"consul.internal/internal/fault"
)

// subscription is the state common to Feed and Relay subscriptions.
type subscription struct {
	subject  Subject
	seq      uint64
	secret   string
	full     *fullSender // for KindFull
	from     Position    // the subscriber's starting position; used until the first event is sent
	sum      uint64      // Ask.Sum; used until the first event is sent
	deadline time.Time   // when to stop waiting for this server to catch up with the subscriber
	complete bool        // Ask.Whole: the subscriber needs the complete content, and from is only a lower bound
	suspends bool        // Ask.Suspends
	answered bool        // the first event has been sent
	queued   bool

	held        bool      // the subscriber has content from this session, maybe by an earlier subscription, which heartbeats confirm
	transfer    backlog   // see session_transfer.go
	transferred *snapshot // the content of the transfer, until an event has completed it
}

func newSubscription(a Ask) subscription {
	return subscription{
		subject: a.Subject, seq: a.Seq, secret: a.Secret, from: a.From, complete: a.Whole, sum: a.Sum, suspends: a.Suspends,
	}
}

// noteAnswer records that an update is complete.
func (s *subscription) noteAnswer() { s.answered, s.held, s.transferred = true, true, nil }

func (s *subscription) renew(from, to string) {
	if s.secret == from {
		s.secret = to
	}
}

func errInvalidSubject(s Subject) error {
	return fault.Newf(fault.Invalid, "an agent subscribed to %.100q, which is not a valid service, node or address", s.String())
}

func (t *subscription) base() *subscription { return t }

// pendingBeat is a queued heartbeat. A heartbeat confirms all earlier changes, so it waits until the updates queued before it have
// been sent.
type pendingBeat struct {
	position Position
	age      time.Duration
	at       time.Time
	after    int // number of queued subjects to send first, or afterAll
}

// afterAll makes a heartbeat wait for all subjects that are queued when the transport next asks for an event.
const afterAll = -1

// maxEnds is the maximum number of refusals in an outbox. Only a broken subscriber that stops
// reading reaches this limit.
const maxEnds = 1024

// outbox queues a session's outgoing work. A change only queues the affected subscription. The event is built when the transport
// asks for it, so a slow subscriber gets only the latest state. The owner's lock guards every field except the ended channel.
type outbox[T interface {
	comparable
	base() *subscription
}] struct {
	wake  func()        // tells the transport that there may be an event; must not block
	ended chan struct{} // closed when the session ends

	queue   []T     // subscriptions that need an update, oldest first, without duplicates
	ends    []Event // events that end subscriptions
	parts   backlog // remaining parts of a large event
	beat    *pendingBeat
	beatNow bool // send a heartbeat without waiting for the next interval

	transfers []T // subscriptions with a transfer, in the order of their turns
}

func (o *outbox[T]) Done() <-chan struct{} { return o.ended }

// mark queues a subscription whose content may have changed.
func (o *outbox[T]) mark(t T) {
	if b := t.base(); !b.queued {
		b.queued = true
		o.queue = append(o.queue, t)
		o.wake()
	}
}

// unmark removes a subscription from the queue, along with any unsent parts of its event, so that repeated Asks do not fill the
// queue.
func (o *outbox[T]) unmark(t T) {
	b := t.base()
	if b.queued {
		if i := slices.Index(o.queue, t); i >= 0 {
			o.queue = slices.Delete(o.queue, i, i+1)
			if o.beat != nil && i < o.beat.after {
				o.beat.after = afterAll // it would confirm the change, so it waits for a subscription that replaces t
			}
		}
	}
	if p := o.parts.events; len(p) > 0 && p[0].Seq == b.seq && p[0].Subject == b.subject {
		o.parts = backlog{}
		if o.beat != nil {
			o.beat.after = afterAll
		}
	}
	o.stopTransfer(t)
}

// end queues an event that ends a subscription. An error means that the outbox is full and the
// session should be closed.
func (o *outbox[T]) end(e Event) error {
	if len(o.ends) >= maxEnds {
		return fault.Newf(fault.RateLimited,
			"an agent's session was ended: it has too many refused catalog subscriptions, and does not read the replies")
	}
	o.ends = append(o.ends, e)
	o.wake()
	return nil
}

// next returns the next event, if there is one. It calls the events function for each queued subscription in turn, until one has
// something to send. Transfers come last. If beat is set, next first queues a heartbeat built by pulse.
func (o *outbox[T]) next(now time.Time, beat bool, pulse func(time.Time) *pendingBeat, events func(T) []Event) (Event, bool) {
	for {
		if e, ok := o.due(now, beat, pulse); ok {
			return e, true
		}
		beat = false // o.due has already queued the heartbeat
		t, ok := o.take()
		if !ok {
			return o.nextOfTransfers(now)
		}
		o.parts = backlog{events(t), now}
	}
}

// due returns the next event that takes priority over queued subscriptions: a subscription end, part of a large event, or a
// heartbeat. If beat is set, it first queues a heartbeat built by pulse.
func (o *outbox[T]) due(now time.Time, beat bool, pulse func(now time.Time) *pendingBeat) (Event, bool) {
	if o.beat == nil && (beat || o.beatNow) {
		o.beatNow = false
		o.beat = pulse(now)
		o.beat.at, o.beat.after = now, afterAll
	}
	if o.beat != nil && o.beat.after == afterAll {
		o.beat.after = len(o.queue)
	}
	if len(o.ends) > 0 {
		return pop(&o.ends), true
	}
	if !o.parts.empty() {
		return o.parts.pop(now), true
	}
	if b := o.beat; b != nil && b.after == 0 {
		o.beat = nil
		return Event{Heartbeat: true, Position: b.position, LeaderAge: b.age + now.Sub(b.at)}, true
	}
	return Event{}, false
}

// pop removes and returns the first event. It sets an emptied list to nil, so that an idle session does not keep its last transfer
// in memory.
func pop(list *[]Event) Event {
	e := (*list)[0]
	if *list = (*list)[1:]; len(*list) == 0 {
		*list = nil
	}
	return e
}

// take removes and returns the oldest queued subscription.
func (o *outbox[T]) take() (t T, ok bool) {
	if len(o.queue) == 0 {
		return t, false
	}
	var none T
	t, o.queue[0] = o.queue[0], none
	if o.queue = o.queue[1:]; len(o.queue) == 0 {
		o.queue = nil
	}
	if o.beat != nil {
		o.beat.after--
	}
	t.base().queued = false
	return t, true
}
