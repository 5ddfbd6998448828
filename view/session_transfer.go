package view

import (
	"slices"
	"time"

	"consul.internal/model/changefeed"
)

// A heartbeat confirms all earlier changes, so it waits for them. On a narrow path, megabytes ahead of it would make every name stale and
// the datacenter lost. Large content therefore travels as a transfer, which heartbeats and the events of other subscriptions overtake (G18).
//
// That is safe because a transfer holds only content that no heartbeat confirms at the subscriber:
//   - a chunk of a full copy, after the subscriber was told that its copy is loading;
//   - a service or the name index, as the session's first answer for it;
//   - an update of a service whose subscriber has promised to keep heartbeats from confirming it meanwhile (Ask.Suspends).
//
// When a transfer has been sent, its subscription is queued again. An ordinary event then completes it with what has changed
// meanwhile, and with the present position.
//
// For example, the transfer of a service begins at index 5, the service is drained at index 6, and a heartbeat confirms index 6.
// The subscriber gets the service together with the drain, at index 6.

// promptParts is how many parts an update may have without becoming a transfer.
const promptParts = 2

// backlog holds events that were built at one time, and are not sent yet.
type backlog struct {
	events []Event
	built  time.Time
}

func (b *backlog) empty() bool { return len(b.events) == 0 }

// pop removes and returns the first event, whose age includes the time that it has waited.
func (b *backlog) pop(now time.Time) Event {
	e := pop(&b.events)
	e.LeaderAge += max(0, now.Sub(b.built))
	return e
}

// startTransfer queues events of t that everything else may overtake. t must produce no other events until they are sent.
func (o *outbox[T]) startTransfer(t T, events []Event, now time.Time) {
	t.base().transfer = backlog{events, now}
	o.transfers = append(o.transfers, t)
}

// stopTransfer discards the rest of t's transfer, if there is one.
func (o *outbox[T]) stopTransfer(t T) {
	if b := t.base(); !b.transfer.empty() {
		b.transfer = backlog{}
		o.transfers = slices.DeleteFunc(o.transfers, func(other T) bool { return other == t })
	}
}

// nextOfTransfers returns the next event of a transfer. The transfers take turns.
func (o *outbox[T]) nextOfTransfers(now time.Time) (Event, bool) {
	if len(o.transfers) == 0 {
		return Event{}, false
	}
	t := o.transfers[0]
	o.transfers = slices.Delete(o.transfers, 0, 1)
	e := t.base().transfer.pop(now)
	if t.base().transfer.empty() {
		o.mark(t)
	} else {
		o.transfers = append(o.transfers, t)
	}
	return e, true
}

// snapshot is what a subscriber has once it has received a transfer: a service, or the name index.
type snapshot struct {
	service *Service
	names   []uint64
	at      Position
}

// serviceChanges returns the changes that turn s into now, which may be nil.
func (s *snapshot) serviceChanges(now *Service) []changefeed.Change {
	if now == nil {
		now = &Service{Name: s.service.Name, endpoints: s.service.endpoints}
	}
	return difference(s.service, now)
}

// nameChanges returns the changes that turn s into the name index now.
func (s *snapshot) nameChanges(now []uint64) (added, removed []uint64) {
	return without(now, s.names), without(s.names, now)
}

// mayTransfer reports whether the parts of an update are many, and whether heartbeats may overtake them.
func (s *subscription) mayTransfer(parts []Event) bool {
	return len(parts) > promptParts && (!s.held || s.suspends)
}

// transferUpdate starts a transfer of an update's parts, which lead to the given content. It returns the first part, which must be sent
// before the next heartbeat.
func (o *outbox[T]) transferUpdate(t T, parts []Event, to snapshot, now time.Time) []Event {
	parts[len(parts)-1].Position = Position{}
	t.base().transferred = &to
	o.startTransfer(t, parts[1:], now)
	return parts[:1]
}

// transfersUpdate reports whether there is a transfer other than that of a full copy.
func (o *outbox[T]) transfersUpdate() bool {
	return slices.ContainsFunc(o.transfers, func(t T) bool { return t.base().transferred != nil })
}

// chunkEvents returns the events to send now for a chunk of t's full copy. end carries the chunk's Progress. The names of an unfinished
// copy follow it as a transfer, so that the request for the next chunk is under way meanwhile.
func (o *outbox[T]) chunkEvents(t T, names []Event, end Event, now time.Time) []Event {
	switch {
	case end.Full == nil:
		return nil
	case len(names) == 0 && end.Full.State.Refusal():
		o.stopTransfer(t)
	case len(names) > 0 && end.Full.State == FullLoading:
		o.startTransfer(t, names, now)
		names = nil
	}
	return append(names, end)
}
