package view

import (
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// entry is a Mirror's state for one subject. Fields used by lock-free readers are atomic.
type entry struct {
	owner      *entryTable // nil if the entry is builtin
	subject    Subject
	value      atomic.Pointer[value] // nil before the first answer
	subscribed atomic.Bool           // subscribed now, or will be once a session is open
	renewed    atomic.Int64          // when the subscription began, in Unix nanoseconds
	used       atomic.Int64          // last lookup, in Unix seconds

	state    entryState
	builtin  bool          // entry for the name index or the WaitIndex probe; needs no subscription slot
	reserved bool          // holds a subscription slot in the budget; if false, unsubscribes after the first answer
	charged  bool          // counts against the budget's name and byte limits, and is saved to disk
	noWait   bool          // the datacenter is lost, and the relay has not yet reported whether it has the name
	queued   bool          // in the outbox
	stop     bool          // the server still has a subscription that must be ended
	seq      uint64        // sequence number of the entry's Ask in this session; 0 if none was sent
	heard    uint64        // seq of the last Ask that the server has replied to
	floor    Position      // minimum position for a new name's first answer; see receiver.firstFloor
	waiters  int           // number of lookups waiting for an answer
	pins     int           // number of holders keeping the subscription alive, even if the name does not exist
	since    time.Time     // time of the first lookup
	asked    time.Time     // when the Ask was sent, if its reply measures the round trip
	changed  chan struct{} // closed by the next event; nil if nothing waits for it
	failed   error         // error returned to waiting lookups once the entry is removed
	// actual is the version to which the server's next changes apply. It is set while lookups get a different value, which comes
	// from a former cluster, from the full copy, or from before the outage of the agent's node.
	actual *value
	parts  *Event    // received parts of a large event
	began  time.Time // when the first of parts arrived
	weight int       // estimated size of parts in bytes
	summed *Service  // the last argument of sumOf
	sum    uint64    // cached fingerprint of summed

	relayed map[*relaySubscription]struct{} // downstream subscriptions served through the Relay
}

// answer returns e's value and marks e as used. It returns nil if e is nil or not subscribed. It also returns nil if the value is
// only a last known answer that a new subscription is about to replace.
func (e *entry) answer(now time.Time) *value {
	if e == nil || !e.subscribed.Load() {
		return nil
	}
	v := e.value.Load()
	if v == nil || (v.session == nil && now.UnixNano()-e.renewed.Load() < int64(maxWait)) {
		return nil
	}
	e.touch(now)
	return v
}

// touch records that the entry is in use. It stores the time only once per second,
// because each store slows down readers on other CPUs.
func (e *entry) touch(now time.Time) {
	if s := now.Unix(); e.used.Load() != s {
		e.used.Store(s)
	}
}

// idleSince reports whether e has an answer that nobody holds, waits for, or has used since limit, in Unix seconds. The caller holds
// the mirror's mu.
func (e *entry) idleSince(limit int64) bool {
	inUse := e.waiters != 0 || e.pins != 0
	return !inUse && e.value.Load() != nil && e.used.Load() < limit
}

// wake unblocks the lookups waiting on e.
func (e *entry) wake() {
	if e.changed != nil {
		close(e.changed)
		e.changed = nil
	}
}

// join validates an event and reassembles it if it was split. It returns nil until the last part
// arrives.
func (en *entry) join(e Event, limit int) (*Event, error) {
	weight := 8 * (len(e.Added) + len(e.Removed))
	for _, c := range e.Changes {
		if !validChange(c) || !belongs(c, e.Subject) {
			return nil, fault.Newf(fault.Invalid, "the server sent an invalid change of %s; this agent tries another server", e.Subject)
		}
		weight += weigh(c)
	}
	p := en.parts
	if p == nil {
		if e.Position != (Position{}) {
			return &e, nil
		}
		e.Changes, e.Added, e.Removed = slices.Clip(e.Changes), slices.Clip(e.Added), slices.Clip(e.Removed) // the sender may share them
		en.parts, en.began, en.weight = &e, time.Now(), weight
		return nil, nil
	}
	if en.weight += weight; en.weight > limit {
		return nil, fault.Newf(fault.Invalid, "%s: %w", e.Subject, errOversized)
	}
	p.Changes = append(p.Changes, e.Changes...)
	p.Added = append(p.Added, e.Added...)
	p.Removed = append(p.Removed, e.Removed...)
	if e.Position == (Position{}) {
		return nil, nil
	}
	en.parts = nil
	p.Position = e.Position
	return p, nil
}

// belongs reports whether the change c, which must be valid, applies to s.
func belongs(c changefeed.Change, s Subject) bool {
	switch s.Kind {
	case KindService:
		if c.Resolver != nil {
			return catalog.EqualFold(c.Resolver.Service, s.Name)
		}
		return c.Instance != nil && catalog.EqualFold(c.Instance.Service.Name, s.Name)
	case KindNode:
		return c.Node != nil && catalog.EqualFold(c.Node.Name, s.Name)
	case KindAddress:
		return true
	case KindZone:
		return c.Op == changefeed.ZonePatch && c.Patch.Head.Name == s.Name
	case KindEndpoints:
		switch c.Op {
		case changefeed.MeshSet, changefeed.MeshGone:
			return EndpointsSubject(c.Mesh.Service) == s
		case changefeed.InstanceSet:
			return EndpointsSubject(c.Instance.Service.MeshService()) == s
		}
		return c.Op == changefeed.InstanceGone
	}
	return (c.Op == changefeed.DocumentSet || c.Op == changefeed.DocumentGone) && documentSubject(c.Document) == s
}

// lookup indexes a Mirror's entries for lock-free readers.
type lookup struct {
	services table[string, entry]
	nodes    table[string, entry]
	addrs    table[netip.Addr, entry]
	others   table[Subject, entry] // endpoints and documents
}

// set publishes e to lock-free readers, or withdraws it if show is false.
func (l *lookup) set(e *entry, show bool) {
	switch e.subject.Kind {
	case KindService:
		put(&l.services, e.subject.Name, e, show)
	case KindNode:
		put(&l.nodes, e.subject.Name, e, show)
	case KindAddress:
		if a, ok := parseAddr(e.subject.Name); ok {
			put(&l.addrs, a, e, show)
		}
	default:
		put(&l.others, e.subject, e, show)
	}
}

func put[K comparable](t *table[K, entry], k K, e *entry, show bool) {
	if show {
		t.store(k, e)
	} else {
		t.delete(k)
	}
}
