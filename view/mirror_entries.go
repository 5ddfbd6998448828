package view

import (
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/boottime"
	"consul.internal/internal/logx"
	"consul.internal/internal/notify"
)

// entryTable holds a mirror's entries, one for each subject that was looked up. It starts and ends their subscriptions, and keeps
// the Budget, the disk and the caches in step with their values. It never waits, and does not judge whether an event is current.
//
// Invariants:
//   - An entry is in bySubject from add until remove. Its holders may still read it afterwards, but want creates a new one.
//   - lookup holds only entries with a value. It and the sets of byState are subsets of bySubject.
//   - A charged entry counts against the Budget's memory, and is saved. A reserved entry holds one of the Budget's subscriptions.
//   - The listeners hear of each change of content before mu is released.
//
// Lookups, relay sessions and the zoneFollower get entries from want. They hold an entry by its waiters or pins, and settle tidies up
// an entry that nobody holds. An eviction or a refusal removes a held entry too. Values come from the receiver, the disk or the full
// copy; keptNames and the zoneFollower amend them. The caller of each method holds mu; lookup and mentioned may be read without it.
type entryTable struct {
	entryDeps

	bySubject map[Subject]*entry
	byState   stateIndex
	lookup    lookup
	mentioned *nameSet // hashes of names known from events to exist, even if not yet in the name index
	listeners listeners

	sweepWanted    chan struct{} // requests a sweep; capacity 1
	refusedLookups uint64        // MirrorStats.Refused
	limitLog       logx.Throttle
}

type entryDeps struct {
	mu     *sync.Mutex // the mirror's
	cfg    *MirrorConfig
	phase  *phase // read-only
	budget *Budget
	saved  Storage
	clock  boottime.Clock
	log    *zap.Logger

	upstream  *upstream
	index     *nameIndex
	full      *fullCopy
	judge     *judge
	onRefused func(*entry) // called when an entry is removed because a server has refused the token
}

func newEntryTable(deps entryDeps) entryTable {
	return entryTable{
		entryDeps: deps, bySubject: map[Subject]*entry{}, byState: newStateIndex(), mentioned: newNameSet(),
		sweepWanted: make(chan struct{}, 1),
	}
}

// want returns the entry for s, creating it and subscribing as needed.
func (t *entryTable) want(s Subject) (*entry, error) {
	e := t.bySubject[s]
	if e == nil {
		if *t.phase != phaseOpen {
			return nil, t.errUnknown(s, "the agent is starting or shutting down")
		}
		if t.budget.pauses(Name{t.cfg.Datacenter, s}) {
			return nil, t.errOversized(s)
		}
		if len(t.byState[statePending]) >= t.cfg.Pending && !t.dropPending() {
			t.refusedLookups++
			return nil, t.errUnknown(s, "too many other names wait for an answer")
		}
		e = t.add(s)
	}
	e.touch(time.Now())
	t.subscribe(e)
	if !t.upstream.connected() || t.full.former.Load() {
		t.recall(e)
	} else {
		t.answerFromCopy(e)
	}
	return e, nil
}

// settle removes an entry or ends its subscription, if no lookup needs it any more.
func (t *entryTable) settle(e *entry) {
	if e.waiters > 0 || e.pins > 0 || e.removed() {
		return
	}
	v := e.value.Load()
	switch {
	case v == nil:
		// Keep the entry unless pending slots are scarce: a late answer can serve the next lookup.
		if len(t.byState[statePending]) > t.cfg.Pending/2 {
			t.remove(e, nil)
		}
	case v.absent():
		t.remove(e, nil)
	case e.subscribed.Load() && !e.reserved:
		if e.charged {
			t.unsubscribe(e)
		} else {
			t.remove(e, nil)
		}
	}
}

func (t *entryTable) unpin(e *entry) {
	e.pins--
	t.settle(e)
}

// add creates a pending entry for s.
func (t *entryTable) add(s Subject) *entry {
	e := &entry{owner: t, subject: s, since: time.Now()}
	t.bySubject[s] = e
	t.byState.move(e, statePending)
	t.sweepSoon()
	return e
}

// addSaved creates an entry with a value from disk, and returns any entries that exceed the budget.
func (t *entryTable) addSaved(s Subject, v *value) []*entry {
	e := t.add(s)
	e.used.Store(t.clock.Wall(v.asOf).Unix())
	e.value.Store(v)
	t.byState.move(e, stateLastKnown)
	t.mentioned.add(s.hash())
	e.charged = true
	t.lookup.set(e, true)
	return t.budget.charge(e, v.weight())
}

// expect keeps a list that the mirror follows by itself from counting as pending, because no query waits for it.
func (t *entryTable) expect(e *entry) {
	if e.state == statePending {
		t.byState.move(e, stateExpected)
	}
}

// dropPending removes one pending entry that no lookup waits for. It returns false if
// there is none.
func (t *entryTable) dropPending() bool {
	for e := range t.byState[statePending] {
		if e.waiters == 0 && e.pins == 0 {
			t.remove(e, nil)
			return true
		}
	}
	return false
}

// dropAbsent removes the cached answer for a name that the name index no longer lists. It reports whether the caller may answer
// that the name does not exist. The result is false if the entry is in use and must stay, because a later lookup would return the
// older answer again.
func (t *entryTable) dropAbsent(e *entry) bool {
	if e == nil {
		return true
	}
	if v := e.value.Load(); v == nil || v.absent() {
		return true
	}
	if e.waiters > 0 || e.pins > 0 {
		return false
	}
	t.remove(e, nil)
	return true
}

// remove deletes an entry from memory and disk. If the given error is non-nil, waiting lookups
// fail with it.
func (t *entryTable) remove(e *entry, failed error) {
	if e.removed() {
		return
	}
	t.byState.move(e, stateRemoved)
	e.failed = failed
	if Refused(failed) {
		t.onRefused(e)
	}
	if len(e.relayed) > 0 {
		e.endRelayed(endFor(failed))
	}
	t.full.outdate(e.subject, e.value.Load())
	t.unsubscribe(e)
	if v := e.value.Load(); v != nil && !v.absent() && !v.position.before(t.index.dropped) {
		t.index.dropped = v.position
		t.index.publish()
	}
	t.mentioned.remove(e.subject.hash())
	delete(t.bySubject, e.subject)
	t.lookup.set(e, false)
	t.listeners.notify(e.subject.Kind, e.subject.Name)
	if e.charged {
		e.charged = false
		t.budget.release(e)
		if e.subject != ZonesSubject() || e.value.Load().absent() {
			// Keep the saved list of DNS zones until a newer list replaces it, so that private names do not go to the recursors.
			t.saved.Drop(t.cfg.Datacenter, e.subject, failed != nil)
		}
	}
	e.wake()
}

// subscribe starts a subscription for e. If the budget is exhausted, it takes over an idle
// entry's slot. Failing that, the subscription lasts only until the first answer.
func (t *entryTable) subscribe(e *entry) {
	if e.subscribed.Load() {
		return
	}
	e.reserved = t.budget.subscribe(e)
	if !e.reserved {
		if least := t.budget.leastUsed(t.replaceable(time.Now())); least != nil {
			t.unsubscribe(least)
			e.reserved = t.budget.subscribe(e)
		}
	}
	if !e.reserved {
		t.warnLimit()
	}
	now, session := time.Now(), t.upstream.session.Load()
	e.noWait = t.cfg.Relayed && session != nil && t.judge.verdict(t.clock.At(now)).Lost
	e.renewed.Store(now.UnixNano())
	e.subscribed.Store(true)
	t.upstream.enqueue(e)
}

// replaceable returns a predicate that reports whether an entry's subscription slot may be taken
// over. The entry must be idle and must belong to t, because the caller holds no other mirror's mu.
func (t *entryTable) replaceable(now time.Time) func(*entry) bool {
	// The DNS fast path records use only once per Idle/touchesPerIdle, so allow twice that.
	limit := now.Add(-2 * t.cfg.Idle / touchesPerIdle).Unix()
	return func(e *entry) bool {
		return e.owner == t && e.idleSince(limit)
	}
}

// warnLimit logs that the subscription budget is exhausted, at most once per MirrorConfig.Idle.
func (t *entryTable) warnLimit() {
	if t.limitLog.Allow(t.cfg.Idle) {
		t.log.Warn(
			"more DNS names are in use than this agent can subscribe to; queries for the others go to a server and are slower",
			zap.String("datacenter", t.cfg.Datacenter), zap.Int("subscriptions", t.budget.cfg.Subscriptions))
	}
}

// unsubscribe ends the subscription of an entry, which keeps its last known answer.
func (t *entryTable) unsubscribe(e *entry) {
	if !e.subscribed.Load() {
		return
	}
	e.subscribed.Store(false)
	if e.reserved {
		e.reserved = false
		t.budget.unsubscribe(e)
	}
	e.parts, e.actual = nil, nil
	if e.seq != 0 {
		e.seq, e.stop = 0, true
		t.upstream.enqueue(e)
	}
	t.detach(e)
}

// detach turns e's value into a last known answer, which no heartbeat confirms.
func (t *entryTable) detach(e *entry) {
	if v := e.value.Load(); v != nil && v.session != nil {
		still := *v
		still.position, still.asOf, still.session = v.resume(), v.confirmed(), nil
		e.value.Store(&still)
		t.listeners.notify(e.subject.Kind, e.subject.Name)
	}
	t.byState.followValue(e)
}

// forget evicts over-budget entries from their mirrors. The caller must not hold any mirror's mu.
func forget(excess []*entry) {
	for _, e := range excess {
		e.owner.mu.Lock()
		e.owner.remove(e, nil)
		e.owner.mu.Unlock()
	}
}

// wakePending wakes the lookups of pending names so that they recompute their deadlines, which are shorter once the datacenter is
// lost.
func (t *entryTable) wakePending() {
	for e := range t.byState[statePending] {
		e.wake()
	}
}

// setValue publishes and saves a new value for e, and returns any entries that exceed the budget.
func (t *entryTable) setValue(e *entry, old, now *value) []*entry {
	var excess []*entry
	same := old != nil && now.content == old.content
	e.value.Store(now)
	if !now.absent() {
		t.mentioned.add(e.subject.hash())
	}
	if old != nil && old.session == now.session {
		t.listeners.notifyDocument(e.subject, old.document, now.document)
	} else {
		t.listeners.notify(e.subject.Kind, e.subject.Name)
	}
	t.byState.followValue(e)
	if now.absent() {
		if e.pins == 0 {
			t.remove(e, nil)
			return nil
		}
		t.lookup.set(e, true)
		t.uncharge(e)
	} else {
		t.lookup.set(e, true)
		if !same || !e.charged || old.position.Cluster != now.position.Cluster {
			// Also save an unchanged value from a new cluster. Otherwise a restart would attribute it to the former cluster.
			e.charged = true
			excess = t.budget.charge(e, now.weight())
			t.saved.Put(now.record(t.cfg.Datacenter, e.subject, t.clock))
		}
	}
	e.wake()
	t.relayEntry(e)
	t.settle(e) // the lookup that wanted this entry may already have timed out
	return excess
}

// uncharge removes a name that no longer exists from the budget and from disk.
func (t *entryTable) uncharge(e *entry) {
	if e.charged {
		e.charged = false
		t.budget.release(e)
		t.saved.Drop(t.cfg.Datacenter, e.subject, false)
	}
}

// relayEntry notifies e's relay subscribers that it may have changed.
func (t *entryTable) relayEntry(e *entry) {
	for sub := range e.relayed {
		sub.confirmed(t.upstream.current(e.value.Load()))
		sub.session.mark(sub)
	}
}

// sweepSoon schedules a sweep of the entries that are pending or kept from a former cluster.
func (t *entryTable) sweepSoon() { notify.Signal(t.sweepWanted) }

func (t *entryTable) sweepPending(now time.Time) {
	const grace = 2 * time.Second // long enough for a user to retry the query
	for e := range t.byState[statePending] {
		arriving := e.parts != nil && t.upstream.connected() // the next lookup would begin the transfer again
		if e.waiters == 0 && e.pins == 0 && !arriving && now.Sub(e.since) > grace {
			t.remove(e, nil)
		}
	}
}

func (t *entryTable) sweepIdle(now time.Time) {
	limit := now.Add(-t.cfg.Idle).Unix()
	for _, e := range t.bySubject {
		if e.subscribed.Load() && e.idleSince(limit) {
			t.unsubscribe(e)
			if !e.charged { // the value came from the full copy, which still has it
				t.remove(e, nil)
			}
		}
	}
}

// recall replaces e's value with the full copy's value, if the copy is newer.
func (t *entryTable) recall(e *entry) {
	old := e.value.Load()
	if t.full.budget == nil || e.removed() || (old != nil && t.upstream.current(old)) {
		return
	}
	v := t.full.lastKnown(e.subject, t.index)
	switch {
	case v == nil, old != nil && !old.resume().before(v.position):
		return
	case old == nil && v.absent() && t.knownAbsent(e.subject) == nil:
		return
	}
	t.adopt(e, v)
}

// adopt gives e the value v from the full copy. The value shares memory with the copy, so it is not charged to the Budget until a server
// confirms it.
func (t *entryTable) adopt(e *entry, v *value) {
	old := e.value.Load()
	if e.seq != 0 && e.actual == nil {
		e.actual = old // the server's pending reply will be a diff against the old value
	}
	v.kept = old != nil && old.kept // or keptNames.sweep would never ask for the name again
	e.value.Store(v)
	if e.state != stateProvisional {
		t.byState.followValue(e)
	}
	t.lookup.set(e, true)
	t.listeners.notify(e.subject.Kind, e.subject.Name)
	if v.absent() {
		t.uncharge(e)
	} else {
		t.mentioned.add(e.subject.hash())
	}
	if e.charged {
		t.saved.Put(v.record(t.cfg.Datacenter, e.subject, t.clock))
	}
	e.wake()
	t.relayEntry(e)
}

// recallAll uses the full copy to answer the subscriptions that the ended session left unanswered.
func (t *entryTable) recallAll(ended *serverSession) {
	if t.full.budget == nil {
		return
	}
	for _, e := range t.bySubject {
		if v := e.value.Load(); e.subscribed.Load() && (v == nil || v.session != ended) {
			t.recall(e)
			if e.value.Load() != v {
				t.settle(e)
			}
		}
	}
}

// knownAbsent returns a negative answer if the full copy shows that s does not exist, and nil otherwise. It always returns nil for
// a remote datacenter, which may have registered the name since it became unreachable.
func (t *entryTable) knownAbsent(s Subject) *value {
	if v := t.full.lastKnown(s, t.index); v != nil && v.absent() && !t.cfg.remote() {
		return v
	}
	return nil
}

// errUnknown returns a MissingError.
func (t *entryTable) errUnknown(s Subject, why string) error {
	return t.noteAbsence(s, &MissingError{s, t.cfg.Datacenter, why, t.index.hashes.has(s.hash()) || t.full.names[s] != nil})
}

// noteAbsence wraps err in a WasAbsentError if the last name index or full copy of a remote datacenter lacks s.
func (t *entryTable) noteAbsence(s Subject, err error) error {
	if !t.cfg.remote() {
		return err
	}
	last := t.full.lastKnown(s, t.index)
	if last == nil && t.index.lacked(s.hash(), t.bySubject[s]) {
		last = t.index.absent
	}
	if last == nil || !last.absent() {
		return err
	}
	return &WasAbsentError{err, last.state(t.clock.At(time.Now()), t.cfg.StaleAfter).Age}
}
