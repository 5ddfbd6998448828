package view

import (
	"cmp"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// nameIndex holds a hash of every name in a datacenter, so that lookups of nonexistent names can
// be answered locally. It is guarded by the mirror's mu.
type nameIndex struct {
	entry     *entry
	hashes    *nameSet // nil before the first event
	all       []uint64 // hashes as a slice, for a Relay; nil after a change
	dropped   Position // newest position of a removed entry whose name existed; an older index cannot prove absence
	absent    *value   // shared result for all nonexistent names; nil if there is no index
	refused   bool     // the server rejected the ACL token; resubscribe once the token works
	refusedAt time.Time
}

// maxNames is the maximum size of a name index: about 40 MB, and more names than a
// catalog has. Without an index, the mirror subscribes to each name that is looked up.
const maxNames = 1 << 20

// lacks reports whether a name is known not to exist. This requires an index that is fresh and
// no older than the name's entry e, if any.
func (x *nameIndex) lacks(hash uint64, e *entry) bool {
	return x.lacked(hash, e) && !x.entry.mirror.stateAt(x.absent, time.Now()).Stale
}

// lacked is like lacks, but accepts a stale index.
func (x *nameIndex) lacked(hash uint64, e *entry) bool {
	if x.absent == nil || x.hashes.has(hash) {
		return false
	}
	upTo := x.absent.resume()
	if e != nil && upTo.before(e.value.Load().resume()) {
		return false
	}
	return !upTo.before(x.dropped)
}

// handle applies an event from the server and returns any entries that exceed the budget. An
// error ends the session.
func (m *Mirror) handle(session *serverSession, e Event, arrived time.Time) ([]*entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stats.Events++
	if m.upstream.held != nil {
		return nil, m.handleHeld(e)
	}
	asOf := arrived.Add(-max(0, e.LeaderAge))
	if m.restore.isNews(e, asOf) {
		m.noteHistory(e.Position, asOf)
	}
	if e.Position != (Position{}) && !e.Position.before(m.upstream.awaited) {
		m.upstream.awaited = Position{}
	}
	if e.Heartbeat {
		m.noteHeartbeat(session, e.Position, asOf)
		m.handleHeartbeat(session, e.Position, e.LeaderAge, asOf)
		if m.connector.doubts(session) {
			notify.Signal(session.doubt)
		}
		return nil, nil
	}
	if e.Seq != 0 && e.Seq == m.full.seq {
		return nil, m.full.handle(session, e, asOf)
	}
	en := m.entries[e.Subject]
	if e.Subject.Kind == KindIndex {
		en = m.index.entry
	}
	if m.reach.answers(e) {
		return nil, m.reach.handle(&m.upstream, e)
	}
	if en == nil || en.seq == 0 || en.seq != e.Seq {
		return nil, nil // the event belongs to a superseded Ask
	}
	en.noWait = false
	if e.Unknown {
		en.wake()
		return nil, nil
	}
	if e.End != EndUnavailable {
		m.noteReply(session, en, e.End != "")
	} else if b := session.beat.Load(); e.Refused == "" && b != nil && b.hasLeader && b.position.before(en.floor) {
		m.upstream.awaited = en.floor
	}
	if e.End != "" {
		return nil, m.handleEnd(session, en, e)
	}
	own := cmp.Or(m.deps.Own, m)
	own.restore.noteAccepted(own.upstream.cluster())
	complete, err := en.join(e, m.deps.Budget.cfg.Bytes)
	if err != nil {
		m.stats.Dropped++
	}
	if err != nil || complete == nil {
		return nil, err
	}
	if en == m.index.entry {
		m.endRefusal(session)
		return nil, m.handleIndex(session, complete, asOf)
	}
	if e.Subject.Kind == KindZone {
		if complete, err = m.patch(en, cmp.Or(en.actual, en.value.Load()), complete); complete == nil {
			return nil, err
		}
	}
	if en == m.zones.Load() {
		m.keepHidden(complete)
	}
	old := en.value.Load()
	if (old == nil && complete.Position.before(en.floor)) || (old != nil && complete.Position.before(old.resume())) {
		m.stats.Dropped++
		return nil, fault.Newf(fault.Unavailable,
			"the server has an older state of %s than this agent, which tries another server", e.Subject)
	}
	m.upstream.floor.raise(complete.Position)
	if m.index.refused || m.upstream.isNarrow() { // the token is accepted now
		m.upstream.resubscribe(m.index.entry)
		m.endRefusal(session)
	}
	if old != nil && old.position.sameLife(complete.Position) {
		// The new value is at least as fresh as the old value, even if the server reports a greater age.
		asOf = later(asOf, old.confirmed())
	}
	now := cmp.Or(en.actual, old).next(complete, session, asOf)
	if (m.restore.mustKeep(en) && (now.lacks(old) || m.awaitsTag(old, now))) || m.awaitsReplication(en, now) {
		en.actual = now
		m.keep(en)
		return m.listNewZones(en), nil
	}
	en.actual = nil
	if en == m.zones.Load() {
		if now.absent() && !en.charged && m.hadZones && m.listed.Load() != nil {
			// Delete the zone list that Mirror.remove left on disk for an earlier entry.
			m.deps.Saved.Drop(m.cfg.Datacenter, en.subject, false)
		}
		defer m.keepZones()
	}
	return m.setValue(en, old, now), nil
}

// noteReply records that the server has answered e's Ask. Any answer shows that the server is able to resolve the ACL token.
func (m *Mirror) noteReply(session *serverSession, e *entry, refused bool) {
	if !e.asked.IsZero() {
		sample := time.Since(e.asked)
		// Cap the round-trip sample at the handshake time, because the server may have delayed this reply. A starting server delays
		// the name index, and a server in a secondary datacenter may ask the primary about a new token.
		if e == m.index.entry || !session.accepts {
			sample = min(sample, session.handshake)
		}
		if !refused { // a server in a secondary datacenter asks the primary before each refusal
			m.measure(e.asked, sample)
		}
		e.asked, session.accepts = time.Time{}, !refused
	}
	if session.serves {
		return
	}
	session.serves, m.unserved = true, nil
	m.full.plan(0)
	if b := session.beat.Load(); b != nil {
		m.noteHeartbeat(session, b.position, b.asOf)
		m.relayHeartbeat(true)
	}
}

// noteHeartbeat records whether a heartbeat proves that the names were current at asOf.
func (m *Mirror) noteHeartbeat(session *serverSession, t Position, asOf time.Time) {
	confirms := m.upstream.confirms(session, t)
	if confirms {
		m.upstream.confirmed = asOf
	}
	m.judge.noteHeartbeat(confirms, asOf)
}

// handleHeartbeat records a heartbeat. A heartbeat with a zero Position proves only that the server
// is alive.
func (m *Mirror) handleHeartbeat(session *serverSession, t Position, leaderAge time.Duration, asOf time.Time) {
	if t == (Position{}) {
		return
	}
	switch b := session.beat.Load(); {
	case b == nil:
	case b.position.before(t):
		// The server may have advanced without a new contact with its leader. A relay's subscribers wait for this position.
		asOf = later(asOf, b.asOf)
	case t.before(b.position) || !asOf.After(b.asOf):
		if led := leaderAge < LeaderSilence; led != b.hasLeader {
			// Ignore the heartbeat's old position, but record that the server has lost or found its leader.
			session.beat.Store(&heartbeat{b.position, b.asOf, led})
		}
		return
	}
	first := session.beat.Load() == nil
	session.beat.Store(&heartbeat{t, asOf, leaderAge < LeaderSilence})
	if !m.upstream.behind() && (session.serves || !t.before(m.upstream.floor)) {
		m.last.Store(&value{position: t, asOf: asOf})
	}
	if m.deps.Members != nil && !m.cfg.Relayed {
		m.confirm.disabled.Store(m.deps.Members() <= nameBurst)
	}
	m.upstream.floor.raise(t)
	m.relayHeartbeat(first)
	if time.Since(m.zonesAsked) >= zonesRetry {
		m.subscribeZones()
	}
	m.retryToken()
	if first {
		m.reach.ask(&m.upstream)
	}
}

func (m *Mirror) handleEnd(session *serverSession, e *entry, why Event) error {
	m.upstream.ended(e)
	session.unfit.Store(session.detour.Relays > 0 && why.End == EndDenied && why.Refused == RefusedOther)
	switch why.End {
	case EndDenied:
		err := m.refused(e.subject, why.Refused)
		if e == m.index.entry {
			m.index.refused, m.index.refusedAt = why.Refused == RefusedToken, time.Now()
			m.loseIndex()
			return nil
		}
		if why.Refused == RefusedToken && m.restore.inherited(e) {
			m.keep(e) // a new cluster lacks the token, but has not revoked it
			return err
		}
		own := m.deps.Own
		if why.Refused == RefusedToken && e.value.Load() != nil && own != nil && own.restore.awaitsToken(own.upstream.cluster()) {
			return err // Keep the name as stale: the local servers, which relay it, may be a new cluster that lacks the token.
		}
		e.seq = 0 // the server has ended the subscription
		m.remove(e, err)
	case EndLimit:
		if e == m.index.entry {
			m.loseIndex()
			return nil
		}
		e.seq = 0
		if e.value.Load() != nil {
			m.unsubscribe(e)
			e.endRelayed(Event{End: EndLimit}) // otherwise heartbeats would keep confirming the last value
			e.wake()
			break
		}
		m.remove(e, fault.Newf(fault.Unavailable,
			"the server accepts no more catalog subscriptions of this agent; try the query again later"))
	default:
		if why.Refused != "" { // the server is at fault, so keep the known names
			m.noteUnserved(session, why.Refused)
			if session.detour.Relays > 0 {
				m.hold(session)
				return nil
			}
		}
		return fault.Newf(fault.Unavailable, "the server cannot serve %s now (%s); this agent tries another server", e.subject, why.End)
	}
	return nil
}

// loseIndex discards the name index after its subscription ends. From then on, every lookup of an
// uncached name goes to a server.
func (m *Mirror) loseIndex() {
	m.index.hashes, m.index.absent, m.index.entry.seq = nil, nil, 0
	m.publishAbsence()
	m.relayNames(true, nil, nil)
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
		en.parts, en.weight = &e, weight
		return nil, nil
	}
	if en.weight += weight; en.weight > limit {
		return nil, fault.Newf(fault.Invalid,
			"%s is too large for this agent's DNS cache: reduce its instances or their metadata", e.Subject)
	}
	p.Changes = append(p.Changes[:len(p.Changes):len(p.Changes)], e.Changes...)
	p.Added = append(p.Added[:len(p.Added):len(p.Added)], e.Added...)
	p.Removed = append(p.Removed[:len(p.Removed):len(p.Removed)], e.Removed...)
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

func (m *Mirror) handleIndex(session *serverSession, e *Event, asOf time.Time) error {
	x := &m.index
	if x.absent != nil && e.Position.before(x.absent.resume()) {
		m.stats.Dropped++
		return fault.Newf(fault.Unavailable,
			"the server has an older list of service and node names than this agent, which tries another server")
	}
	if e.Reset {
		x.hashes = newNameSet()
	} else if x.absent == nil {
		return fault.Newf(fault.Invalid,
			"the server sent changes to the list of service and node names before the list; this agent connects again")
	}
	for _, h := range e.Added {
		x.hashes.add(h)
	}
	for _, h := range e.Removed {
		x.hashes.remove(h)
	}
	if x.hashes.len() > maxNames {
		x.hashes, x.absent = nil, nil
		m.publishAbsence()
		x.entry.subscribed.Store(false)
		x.entry.seq, x.entry.stop = 0, true
		m.upstream.enqueue(x.entry)
		m.relayNames(true, nil, nil)
		return nil
	}
	x.absent = newValue(e.Position, session, asOf)
	m.last.Store(x.absent)
	m.publishAbsence()
	m.upstream.floor.raise(e.Position)
	m.relayNames(e.Reset, e.Added, e.Removed)
	return nil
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
