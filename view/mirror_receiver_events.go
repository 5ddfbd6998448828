package view

import (
	"cmp"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/model/changefeed"
)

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

// noteHistory updates the mirror if the position t, which was current at asOf, belongs to a new cluster or epoch. The caller holds m.mu.
func (m *Mirror) noteHistory(t Position, asOf time.Time) {
	m.restore.seen = later(m.restore.seen, asOf)
	changed, replaced := m.restore.note(t)
	if changed {
		m.full.noteHistory()
	}
	if !replaced {
		return
	}
	m.reach.reached, m.reach.wanted = 0, 0 // indexes restart in a new cluster or epoch
	if m.deps.Replaced != nil {
		m.deps.Replaced()
	}
}

// patch applies the DNS zone patch in e to old, which may be nil. It returns an event that carries the resulting zone as a
// document. patch releases m.mu while it works, because patching a large zone takes longer than lookups may wait. It returns nil if
// the subscription was replaced or ended in the meantime.
func (m *Mirror) patch(en *entry, old *value, e *Event) (*Event, error) {
	var d *changefeed.Document
	if old != nil {
		d = old.document
	}
	m.mu.Unlock()
	z, err := Patched(zoneOf(d), e.Changes)
	m.mu.Lock()
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "the server sent a change of %s that does not fit; this agent reconnects: %w", e.Subject, err)
	}
	if en.seq != e.Seq {
		return nil, nil
	}
	out := *e
	out.Reset, out.Changes = true, nil
	if z != zoneOf(d) {
		d = &changefeed.Document{Zone: z}
	}
	if z != nil {
		out.Changes = documentChanges(d)
	}
	return &out, nil
}
