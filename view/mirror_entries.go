package view

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// query handles a lookup that found no subscribed entry. It checks the name index, subscribes to
// the name and waits up to MirrorConfig.Wait for the first answer. On timeout, it falls back to
// the last known answer.
func (m *Mirror) query(ctx context.Context, s Subject) (*value, error) {
	if !s.Valid() || s == probeSubject() {
		return nil, fault.Newf(fault.NotFound,
			"%.100q is not a valid name of a service or node: it must have 1 to %d bytes", s.String(), maxName)
	}
	hash := s.hash()
	m.mu.Lock()
	defer m.mu.Unlock()
	if ctx.Err() != nil && !IsNoWait(ctx) { // the caller will not wait, so use any cached value
		if e := m.entries[s]; e != nil && e.value.Load() != nil {
			e.touch(time.Now())
			m.subscribe(e) // for the next lookup
			m.recall(e)
			if e.value.Load().absent() {
				defer m.settle(e)
			}
			return e.value.Load(), nil
		}
	}
	if m.full.former.Load() && m.full.lastKnown(s, &m.index) != nil {
		return m.fetch(ctx, s) // ignore the new cluster's name index, because a restore may still come
	}
	if !m.upstream.connected() && m.entries[s] == nil {
		if absent := m.knownAbsent(s); absent != nil {
			return absent, nil
		}
	}
	if e := m.entries[s]; !s.Kind.isZone() && m.index.lacks(hash, e) && !m.restore.mustKeep(e) && m.dropAbsent(e) {
		m.full.outdate(s, m.index.absent)
		now := time.Now()
		if !m.upstream.connected() || !m.confirm.mayAsk(hash, now) || IsNoWait(ctx) {
			return m.index.absent, nil
		}
		m.confirm.note(hash, now)
		absent := m.index.absent
		v, err := m.fetch(ctx, s)
		if err != nil {
			return absent, nil
		}
		return v, nil
	}
	return m.fetch(ctx, s)
}

// fetch subscribes to a name and waits up to MirrorConfig.Wait for an answer. mu is
// held.
func (m *Mirror) fetch(ctx context.Context, s Subject) (*value, error) {
	e, err := m.want(s)
	if err != nil {
		return nil, err
	}
	old := e.value.Load()
	if old != nil && !m.upstream.connected() {
		if old.absent() {
			m.settle(e)
		}
		return old, nil // without a session there is nothing to wait for
	}
	began := time.Now()
	answered := func(v *value) bool { return v != old || m.upstream.current(v) }
	if IsNoWait(ctx) && (old == nil || !answered(old)) && began.Before(m.waitUntil(e, began)) {
		m.settle(e)
		return nil, ErrWouldWait
	}
	v, err := m.await(ctx, e, began, answered)
	if err != nil || !e.removed || answered(v) || !time.Now().Before(m.waitUntil(e, began)) {
		return v, err
	}
	// The entry was evicted before its answer came.
	if e, err = m.want(s); err == nil {
		v, err = m.await(ctx, e, began, answered)
	}
	if errors.Is(err, ErrNotReady) {
		return old, nil
	}
	return v, err
}

// WaitService blocks until the named service changes at an index above the min argument, and returns the service,
// or nil if it does not exist. If min is 0, it behaves like Service. It also returns the
// current value when ctx is done or a snapshot restore resets the catalog's indexes. Pass the
// returned State.Index as min in the next call.
func (m *Mirror) WaitService(ctx context.Context, name string, min uint64) (*Service, State, error) {
	if min == 0 {
		return m.Service(ctx, "", name)
	}
	s := Subject{KindService, catalog.Fold(name)}
	if !s.Valid() {
		return nil, State{},
			fault.Newf(fault.Invalid, "%.100q is not a valid name of a service or node: it must have 1 to %d bytes", s.String(), maxName)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	e, err := m.want(s)
	if err != nil {
		return nil, State{}, err
	}
	e.pins++
	defer func() {
		e.pins--
		m.settle(e)
	}()
	old := e.value.Load()
	v := old
	if old == nil || m.upstream.connected() {
		if v, err = m.await(ctx, e, time.Now(), func(v *value) bool { return v != old || m.upstream.current(v) }); err != nil {
			return nil, State{}, err
		}
	}
	life := v.position
	v, err = m.await(ctx, e, time.Time{}, func(v *value) bool { return v.changed > min || !v.position.sameLife(life) })
	if err != nil {
		return nil, State{}, err
	}
	e.touch(time.Now())
	return v.service, m.stateAt(v, time.Now()), nil
}

// Pin keeps a subscription to a service until unpin is called.
func (m *Mirror) Pin(name string) (unpin func(), err error) {
	s := Subject{KindService, catalog.Fold(name)}
	if !s.Valid() {
		return nil, fault.Newf(fault.Invalid,
			"%.100q is not a valid name of a service or node: it must have 1 to %d bytes", s.String(), maxName)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	e, err := m.want(s)
	if err != nil {
		return nil, err
	}
	e.pins++
	return sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		e.pins--
		m.settle(e)
	}), nil
}

// Forget removes all names from memory and disk. Call it when the datacenter no longer exists.
func (m *Mirror) Forget() {
	m.mu.Lock()
	defer m.mu.Unlock()
	gone := fault.Newf(fault.NotFound,
		"datacenter %q no longer exists: \"consul catalog datacenters\" lists the known ones", m.cfg.Datacenter)
	for _, e := range m.entries {
		m.remove(e, gone)
	}
	m.index.hashes, m.index.absent = nil, nil
	m.last.Store(nil)
	m.full.forget()
	m.publishAbsence()
}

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

// await blocks until e's value satisfies done, the lookup times out, or ctx is canceled. began is the lookup's start time; zero
// disables the timeout. await returns the current value, or an error if there is none. The caller holds m.mu, which await releases
// while blocked.
func (m *Mirror) await(ctx context.Context, e *entry, began time.Time, done func(*value) bool) (*value, error) {
	e.waiters++
	defer func() {
		e.waiters--
		m.settle(e)
	}()
	for over := false; ; {
		if over {
			m.recall(e)
		}
		v := e.value.Load()
		switch {
		case e.failed != nil:
			return nil, e.failed
		case v != nil && (over || done(v) || !e.subscribed.Load()):
			return v, nil
		case over || e.removed:
			m.stats.Timeouts++
			return nil, m.errLate(e.subject)
		}
		var late <-chan time.Time
		if !began.IsZero() {
			late = time.After(time.Until(m.waitUntil(e, began)))
		}
		if e.changed == nil {
			e.changed = make(chan struct{})
		}
		changed := e.changed
		m.mu.Unlock()
		select {
		case <-changed:
		case <-late:
			over = true
		case <-ctx.Done():
			over = true
		case <-m.life.Done():
			over = true
		}
		m.mu.Lock()
	}
}

// errLate returns the error for a name that no server has delivered in time. The caller holds m.mu.
func (m *Mirror) errLate(s Subject) error {
	switch {
	case m.unserved != nil:
		return m.unserved
	case m.judge.Lost:
		return m.errUnknown(s, "that datacenter is lost")
	case !m.upstream.connected():
		return m.errUnknown(s, "no server can be reached that serves it")
	}
	return m.errUnknown(s, "no server has answered in time")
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

// wake unblocks the lookups waiting on e.
func (e *entry) wake() {
	if e.changed != nil {
		close(e.changed)
		e.changed = nil
	}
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
