package view

import (
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/notify"
)

// want returns the entry for s, creating it and subscribing as needed. The caller holds m.mu.
func (m *Mirror) want(s Subject) (*entry, error) {
	e := m.entries[s]
	if e == nil {
		if m.phase != phaseOpen {
			return nil, m.errUnknown(s, "the agent is starting or shutting down")
		}
		if len(m.pending) >= m.cfg.Pending && !m.dropPending() {
			m.stats.Refused++
			return nil, m.errUnknown(s, "too many other names wait for an answer")
		}
		e = m.add(s)
	}
	e.touch(time.Now())
	m.subscribe(e)
	if !m.upstream.connected() || m.full.former.Load() {
		m.recall(e)
	}
	return e, nil
}

// settle removes an entry or ends its subscription, if no lookup needs it any more.
func (m *Mirror) settle(e *entry) {
	if e.waiters > 0 || e.pins > 0 || e.removed {
		return
	}
	v := e.value.Load()
	switch {
	case v == nil:
		// Keep the entry unless pending slots are scarce: a late answer can serve the next lookup.
		if len(m.pending) > m.cfg.Pending/2 {
			m.remove(e, nil)
		}
	case v.absent():
		m.remove(e, nil)
	case e.subscribed.Load() && !e.reserved:
		if e.charged {
			m.unsubscribe(e)
		} else {
			m.remove(e, nil)
		}
	}
}

// add creates a pending entry for s.
func (m *Mirror) add(s Subject) *entry {
	e := &entry{mirror: m, subject: s, since: time.Now()}
	m.entries[s] = e
	m.pending[e] = struct{}{}
	m.sweepSoon()
	return e
}

// dropPending removes one pending entry that no lookup waits for. It returns false if
// there is none.
func (m *Mirror) dropPending() bool {
	for e := range m.pending {
		if e.waiters == 0 && e.pins == 0 {
			m.remove(e, nil)
			return true
		}
	}
	return false
}

// dropAbsent removes the cached answer for a name that the name index no longer lists. It reports whether the caller may answer
// that the name does not exist. The result is false if the entry is in use and must stay, because a later lookup would return the
// older answer again.
func (m *Mirror) dropAbsent(e *entry) bool {
	if e == nil {
		return true
	}
	if v := e.value.Load(); v == nil || v.absent() {
		return true
	}
	if e.waiters > 0 || e.pins > 0 {
		return false
	}
	m.remove(e, nil)
	return true
}

// remove deletes an entry from memory and disk. If the given error is non-nil, waiting lookups
// fail with it.
func (m *Mirror) remove(e *entry, failed error) {
	if e.removed {
		return
	}
	e.removed, e.failed = true, failed
	if Refused(failed) {
		m.keepLastZone(e)
	}
	if len(e.relayed) > 0 {
		e.endRelayed(endFor(failed))
	}
	m.full.outdate(e.subject, e.value.Load())
	m.unsubscribe(e)
	if v := e.value.Load(); v != nil && !v.absent() && !v.position.before(m.index.dropped) {
		m.index.dropped = v.position
		m.publishAbsence()
	}
	m.cache.mentioned.remove(e.subject.hash())
	delete(m.entries, e.subject)
	delete(m.pending, e)
	m.lookup.set(e, false)
	m.cache.listeners.notify(e.subject.Kind, e.subject.Name)
	if e.charged {
		e.charged = false
		m.deps.Budget.release(e)
		if e.subject != ZonesSubject() || e.value.Load().absent() {
			// Keep the saved list of DNS zones until a newer list replaces it, so that private names do not go to the recursors.
			m.deps.Saved.Drop(m.cfg.Datacenter, e.subject, failed != nil)
		}
	}
	e.wake()
}

// subscribe starts a subscription for e. If the budget is exhausted, it takes over an idle
// entry's slot. Failing that, the subscription lasts only until the first answer.
func (m *Mirror) subscribe(e *entry) {
	if e.subscribed.Load() {
		return
	}
	e.reserved = m.deps.Budget.subscribe(e)
	if !e.reserved {
		if least := m.deps.Budget.leastUsed(m.replaceable(time.Now())); least != nil {
			m.unsubscribe(least)
			e.reserved = m.deps.Budget.subscribe(e)
		}
	}
	if !e.reserved {
		m.warnLimit()
	}
	now, session := time.Now(), m.upstream.session.Load()
	e.noWait = m.cfg.Relayed && session != nil && session.full && m.judge.verdict(m.deps.Clock.At(now)).Lost
	e.renewed.Store(now.UnixNano())
	e.subscribed.Store(true)
	m.upstream.enqueue(e)
}

// replaceable returns a predicate that reports whether an entry's subscription slot may be taken
// over. The entry must be idle and must belong to m, since only m.mu is held.
func (m *Mirror) replaceable(now time.Time) func(*entry) bool {
	// The DNS fast path records use only once per Idle/touchesPerIdle, so allow twice that.
	limit := now.Add(-2 * m.cfg.Idle / touchesPerIdle).Unix()
	return func(e *entry) bool {
		return e.mirror == m && e.idleSince(limit)
	}
}

// warnLimit logs that the subscription budget is exhausted, at most once per MirrorConfig.Idle.
func (m *Mirror) warnLimit() {
	if m.limitLog.Allow(m.cfg.Idle) {
		m.deps.Logger.Warn(
			"more DNS names are in use than this agent can subscribe to; queries for the others go to a server and are slower",
			zap.String("datacenter", m.cfg.Datacenter), zap.Int("subscriptions", m.deps.Budget.cfg.Subscriptions))
	}
}

// unsubscribe ends the subscription of an entry, which keeps its last known answer.
func (m *Mirror) unsubscribe(e *entry) {
	if !e.subscribed.Load() {
		return
	}
	e.subscribed.Store(false)
	if e.reserved {
		e.reserved = false
		m.deps.Budget.unsubscribe(e)
	}
	if e.seq != 0 {
		e.seq, e.stop, e.parts, e.actual = 0, true, nil, nil
		m.upstream.enqueue(e)
	}
	if v := e.value.Load(); v != nil && v.session != nil {
		still := *v
		still.position, still.asOf, still.session = v.resume(), v.confirmed(), nil
		e.value.Store(&still)
		m.cache.listeners.notify(e.subject.Kind, e.subject.Name)
	}
}

// forget evicts over-budget entries from their mirrors. The caller must not hold any mirror's mu.
func forget(excess []*entry) {
	for _, e := range excess {
		m := e.mirror
		m.mu.Lock()
		if !e.removed {
			m.remove(e, nil)
		}
		m.mu.Unlock()
	}
}

// wakePending wakes the lookups of pending names so that they recompute their deadlines, which are shorter once the datacenter is
// lost.
func (m *Mirror) wakePending() {
	for e := range m.pending {
		e.wake()
	}
}

// setValue publishes and saves a new value for e, and returns any entries that exceed the budget.
func (m *Mirror) setValue(e *entry, old, now *value) []*entry {
	var excess []*entry
	same := old != nil && now.content == old.content
	e.value.Store(now)
	if !now.absent() {
		m.cache.mentioned.add(e.subject.hash())
	}
	if old != nil && old.session == now.session {
		m.cache.listeners.notifyDocument(e.subject, old.document, now.document)
	} else {
		m.cache.listeners.notify(e.subject.Kind, e.subject.Name)
	}
	delete(m.pending, e)
	if now.absent() {
		if e.pins == 0 {
			m.remove(e, nil)
			return nil
		}
		m.lookup.set(e, true)
		m.uncharge(e)
	} else {
		m.lookup.set(e, true)
		if !same || !e.charged || old.position.Cluster != now.position.Cluster {
			// Also save an unchanged value from a new cluster. Otherwise a restart would attribute it to the former cluster.
			e.charged = true
			excess = m.deps.Budget.charge(e, now.weight())
			m.deps.Saved.Put(now.record(m.cfg.Datacenter, e.subject, m.deps.Clock))
		}
	}
	e.wake()
	m.relayEntry(e)
	m.settle(e) // the lookup that wanted this entry may already have timed out
	return excess
}

// uncharge removes a name that no longer exists from the budget and from disk.
func (m *Mirror) uncharge(e *entry) {
	if e.charged {
		e.charged = false
		m.deps.Budget.release(e)
		m.deps.Saved.Drop(m.cfg.Datacenter, e.subject, false)
	}
}

// relayEntry notifies e's relay subscribers that it may have changed.
func (m *Mirror) relayEntry(e *entry) {
	for sub := range e.relayed {
		sub.confirmed(m.upstream.current(e.value.Load()))
		sub.session.mark(sub)
	}
}

// sweepSoon schedules a sweep of the entries that are pending or kept from a former cluster.
func (m *Mirror) sweepSoon() { notify.Signal(m.sweepWanted) }

func (m *Mirror) sweepPending(now time.Time) {
	const grace = 2 * time.Second // long enough for a user to retry the query
	for e := range m.pending {
		if e.waiters == 0 && e.pins == 0 && now.Sub(e.since) > grace {
			m.remove(e, nil)
		}
	}
}

func (m *Mirror) sweepIdle(now time.Time) {
	limit := now.Add(-m.cfg.Idle).Unix()
	for _, e := range m.entries {
		if e.subscribed.Load() && e.idleSince(limit) {
			m.unsubscribe(e)
			if !e.charged { // the value came from the full copy, which still has it
				m.remove(e, nil)
			}
		}
	}
}

// recall replaces e's value with the full copy's value, if the copy is newer. The value shares memory with the copy, so it is not
// charged to the Budget until a server confirms it.
func (m *Mirror) recall(e *entry) {
	old := e.value.Load()
	if m.deps.Full == nil || e.removed || (old != nil && m.upstream.current(old)) {
		return
	}
	v := m.full.lastKnown(e.subject, &m.index)
	switch {
	case v == nil, old != nil && !old.resume().before(v.position):
		return
	case old == nil && v.absent() && m.knownAbsent(e.subject) == nil:
		return
	}
	if e.seq != 0 && e.actual == nil {
		e.actual = old // the server's pending reply will be a diff against the old value
	}
	v.kept = old != nil && old.kept // or sweepKept would never ask for the name again
	e.value.Store(v)
	delete(m.pending, e)
	m.lookup.set(e, true)
	m.cache.listeners.notify(e.subject.Kind, e.subject.Name)
	if v.absent() {
		m.uncharge(e)
	} else {
		m.cache.mentioned.add(e.subject.hash())
	}
	if e.charged {
		m.deps.Saved.Put(v.record(m.cfg.Datacenter, e.subject, m.deps.Clock))
	}
	e.wake()
	m.relayEntry(e)
}

// recallAll uses the full copy to answer the subscriptions that the ended session left unanswered.
func (m *Mirror) recallAll(ended *serverSession) {
	if m.deps.Full == nil {
		return
	}
	for _, e := range m.entries {
		if v := e.value.Load(); e.subscribed.Load() && (v == nil || v.session != ended) {
			m.recall(e)
			if e.value.Load() != v {
				m.settle(e)
			}
		}
	}
}

// knownAbsent returns a negative answer if the full copy shows that s does not exist, and nil otherwise. It always returns nil for
// a remote datacenter, which may have registered the name since it became unreachable.
func (m *Mirror) knownAbsent(s Subject) *value {
	if v := m.full.lastKnown(s, &m.index); v != nil && v.absent() && m.cfg.LostAfter == 0 {
		return v
	}
	return nil
}

// errUnknown returns a MissingError. The caller holds m.mu.
func (m *Mirror) errUnknown(s Subject, why string) error {
	return m.noteAbsence(s, &MissingError{s, m.cfg.Datacenter, why, m.index.hashes.has(s.hash()) || m.full.names[s] != nil})
}

// noteAbsence wraps err in a WasAbsentError if the last name index or full copy of a remote datacenter lacks s. The caller holds m.mu.
func (m *Mirror) noteAbsence(s Subject, err error) error {
	if m.cfg.LostAfter == 0 {
		return err
	}
	last := m.full.lastKnown(s, &m.index)
	if last == nil && m.index.lacked(s.hash(), m.entries[s]) {
		last = m.index.absent
	}
	if last == nil || !last.absent() {
		return err
	}
	return &WasAbsentError{err, m.stateAt(last, time.Now()).Age}
}
