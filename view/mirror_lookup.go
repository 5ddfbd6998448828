package view

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/catalog"
)

// Service looks up a service, subscribing to it if necessary. An empty datacenter means the
// mirrored one.
func (m *Mirror) Service(ctx context.Context, datacenter, name string) (*Service, State, error) {
	if err := m.own(datacenter); err != nil {
		return nil, State{}, err
	}
	name = catalog.Fold(name)
	now := time.Now()
	v := m.entries.lookup.services.load(name).answer(now)
	if v == nil {
		var err error
		if v, err = m.query(ctx, Subject{KindService, name}); err != nil {
			return nil, m.judged(m.freshness(), nil), err
		}
		now = time.Now()
	}
	return v.service, m.judged(m.stateAt(v, now), v), nil
}

// Node looks up a node, subscribing to it if necessary. An empty datacenter means the mirrored
// one.
func (m *Mirror) Node(ctx context.Context, datacenter, name string) (*Node, State, error) {
	if err := m.own(datacenter); err != nil {
		return nil, State{}, err
	}
	name = catalog.Fold(name)
	now := time.Now()
	v := m.entries.lookup.nodes.load(name).answer(now)
	if v == nil {
		var err error
		if v, err = m.query(ctx, Subject{KindNode, name}); err != nil {
			return nil, m.freshness(), err
		}
		now = time.Now()
	}
	return v.node, m.stateAt(v, now), nil
}

// Address returns the nodes and instances that use the given IP address.
func (m *Mirror) Address(ctx context.Context, datacenter string, a netip.Addr) (*Address, State, error) {
	if err := m.own(datacenter); err != nil {
		return nil, State{}, err
	}
	a = a.Unmap().WithZone("")
	now := time.Now()
	v := m.entries.lookup.addrs.load(a).answer(now)
	if v == nil {
		var err error
		if v, err = m.query(ctx, AddressSubject(a)); err != nil {
			return nil, m.freshness(), err
		}
		now = time.Now()
	}
	return v.address, m.stateAt(v, now), nil
}

// find looks up endpoints or a document, subscribing if necessary.
func (m *Mirror) find(ctx context.Context, datacenter string, s Subject) (content, State, error) {
	if err := m.own(datacenter); err != nil {
		return content{}, State{}, err
	}
	v := m.entries.lookup.others.load(s).answer(time.Now())
	if v == nil {
		var err error
		if v, err = m.query(ctx, s); err != nil {
			return content{}, m.judged(m.freshness(), nil), err
		}
	}
	return v.content, m.judged(m.stateAt(v, time.Now()), v), nil
}

// State returns how up to date the datacenter's answers are. The error is ErrNotReady
// before the first contact with a server.
func (m *Mirror) State(_ context.Context, datacenter string) (State, error) {
	if err := m.own(datacenter); err != nil {
		return State{}, err
	}
	st := m.freshness()
	if st == (State{Stale: true}) {
		return m.judged(st, nil), ErrNotReady
	}
	return m.judged(st, nil), nil
}

// freshness returns the State as of the latest confirmation from a server. If there has been
// none, only Stale is set.
func (m *Mirror) freshness() State { return m.freshnessAt(m.deps.Clock.Now()) }

// freshnessAt is like freshness, but takes the time, which must come from MirrorDeps.Clock.
func (m *Mirror) freshnessAt(now time.Time) State {
	if session := m.upstream.session.Load(); session != nil && session.beat.Load() != nil {
		h := value{session: session}
		return h.state(now, m.cfg.StaleAfter)
	}
	last := m.upstream.last.Load()
	if last == nil {
		return State{Stale: true}
	}
	return last.state(now, m.cfg.StaleAfter)
}

func (m *Mirror) own(datacenter string) error {
	if datacenter == "" || datacenter == m.cfg.Datacenter || catalog.EqualFold(datacenter, m.cfg.Datacenter) {
		return nil
	}
	return fault.Newf(fault.NotFound, "no datacenter %q is known here: \"consul catalog datacenters\" lists the known ones", datacenter)
}

// stateAt reports how fresh v is, given the result of time.Now.
func (m *Mirror) stateAt(v *value, now time.Time) State {
	return v.state(m.deps.Clock.At(now), m.cfg.StaleAfter)
}

// query handles a lookup that found no subscribed entry. It checks the name index, subscribes to
// the name and waits up to MirrorConfig.Wait for the first answer. On timeout, it falls back to
// the last known answer.
func (m *Mirror) query(ctx context.Context, s Subject) (*value, error) {
	if !s.Valid() || s == probeSubject() {
		return nil, fault.Newf(fault.NotFound,
			"%.100q is not a valid name of a service or node: it must have 1 to %d bytes", s.String(), maxName)
	}
	hash := s.hash()
	if !isNoLock(ctx) {
		m.mu.Lock()
	} else if !m.mu.TryLock() {
		return nil, ErrWouldWait
	}
	defer m.mu.Unlock()
	if ctx.Err() != nil && !IsNoWait(ctx) { // the caller will not wait, so use any cached value
		if e := m.entries.bySubject[s]; e != nil && e.value.Load() != nil {
			e.touch(time.Now())
			m.entries.subscribe(e) // for the next lookup
			m.entries.recall(e)
			if e.value.Load().absent() {
				defer m.entries.settle(e)
			}
			return e.value.Load(), nil
		}
	}
	if m.full.former.Load() && m.full.lastKnown(s, &m.index) != nil {
		return m.fetch(ctx, s) // ignore the new cluster's name index, because a restore may still come
	}
	if !m.upstream.connected() && m.entries.bySubject[s] == nil {
		if absent := m.entries.knownAbsent(s); absent != nil {
			return absent, nil
		}
	}
	if m.indexDenies(s, hash) {
		now := time.Now()
		if !m.upstream.connected() || m.upstream.outOfReach() || !m.confirm.mayAsk(hash, now) || IsNoWait(ctx) {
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
	v, err := m.fetch(ctx, s)
	// After lost packets, the name index can be current again sooner than a far server answers.
	if _, late := errors.AsType[*MissingError](err); late && m.indexDenies(s, hash) {
		return m.index.absent, nil
	}
	return v, err
}

// indexDenies reports whether a lookup may answer from the name index that s does not exist. It then forgets what else the mirror knows
// of s. mu is held.
func (m *Mirror) indexDenies(s Subject, hash uint64) bool {
	e := m.entries.bySubject[s]
	if s.Kind.isZone() || !m.index.lacks(hash, e) || m.restore.mustKeep(e) || !m.entries.dropAbsent(e) {
		return false
	}
	m.full.outdate(s, m.index.absent)
	return true
}

// fetch subscribes to a name and waits up to MirrorConfig.Wait for an answer. mu is
// held.
func (m *Mirror) fetch(ctx context.Context, s Subject) (*value, error) {
	if isNoLock(ctx) {
		return nil, ErrWouldWait
	}
	e, err := m.entries.want(s)
	if err != nil {
		return nil, err
	}
	old := e.value.Load()
	if old != nil && !m.upstream.connected() {
		if old.absent() {
			m.entries.settle(e)
		}
		return old, nil // without a session there is nothing to wait for
	}
	began := time.Now()
	answered := func(v *value) bool { return v != old || m.upstream.current(v) }
	if IsNoWait(ctx) && (old == nil || !answered(old)) && began.Before(m.waitUntil(e, began)) {
		m.entries.settle(e)
		return nil, ErrWouldWait
	}
	v, err := m.await(ctx, e, began, answered)
	if err != nil || !e.removed() || answered(v) || !time.Now().Before(m.waitUntil(e, began)) {
		return v, err
	}
	// The entry was evicted before its answer came.
	if e, err = m.entries.want(s); err == nil {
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
	e, err := m.entries.want(s)
	if err != nil {
		return nil, State{}, err
	}
	e.pins++
	defer func() {
		e.pins--
		m.entries.settle(e)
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
	e, err := m.entries.want(s)
	if err != nil {
		return nil, err
	}
	e.pins++
	return sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		e.pins--
		m.entries.settle(e)
	}), nil
}

// await blocks until e's value satisfies done, the lookup times out, or ctx is canceled. began is the lookup's start time; zero
// disables the timeout. await returns the current value, or an error if there is none. The caller holds m.mu, which await releases
// while blocked.
func (m *Mirror) await(ctx context.Context, e *entry, began time.Time, done func(*value) bool) (*value, error) {
	e.waiters++
	defer func() {
		e.waiters--
		m.entries.settle(e)
	}()
	for over := false; ; {
		if over {
			m.entries.recall(e)
		}
		v := e.value.Load()
		switch {
		case e.failed != nil:
			return nil, e.failed
		case v != nil && (over || done(v) || !e.subscribed.Load()):
			return v, nil
		case over || e.removed():
			m.timeouts++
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
	case m.upstream.unserved != nil:
		return m.upstream.unserved
	case m.judge.Lost:
		return m.entries.errUnknown(s,
			`that datacenter is lost; if it is gone for good, run "consul federation forget `+shell.Args(m.cfg.Datacenter)+`"`)
	case !m.upstream.connected():
		return m.entries.errUnknown(s, "no server can be reached that serves it")
	}
	return m.entries.errUnknown(s, "no server has answered in time")
}
