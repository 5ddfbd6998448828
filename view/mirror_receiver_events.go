package view

import (
	"cmp"
	"errors"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/model/changefeed"
	"consul.internal/model/query"
)

// handle applies an event from the server and returns any entries that exceed the budget. An
// error ends the session.
func (r *receiver) handle(session *serverSession, e Event, arrived time.Time) ([]*entry, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events++
	if r.upstream.held != nil {
		return nil, r.handleHeld(e)
	}
	if r.refusesTooEarly(e) {
		return nil, errSecretUnknown
	}
	asOf := arrived.Add(-max(0, e.LeaderAge))
	if r.restore.isNews(e, asOf) {
		r.noteHistory(e.Position, asOf)
	}
	if e.Position != (Position{}) && !e.Position.before(r.upstream.awaited) {
		r.upstream.awaited = Position{}
	}
	if e.Heartbeat {
		if e.Position.Cluster != "" {
			r.upstream.beatCluster, r.upstream.beatAt = e.Position.Cluster, arrived
		}
		r.noteHeartbeat(session, e.Position, asOf)
		r.handleHeartbeat(session, e.Position, e.LeaderAge, asOf)
		if r.doubts(session) {
			notify.Signal(session.doubt)
		}
		if !r.returning.isOpen() {
			return r.endReturnWait(), nil
		}
		return nil, nil
	}
	if e.Seq != 0 && e.Seq == r.full.seq {
		return nil, r.full.handle(session, e, asOf)
	}
	if session.noQueries && e.Subject == noQueriesSubject() {
		e.Subject, e.Changes = QueriesSubject(), documentChanges(&changefeed.Document{Queries: &query.List{Withheld: true}})
	}
	en := r.entries.bySubject[e.Subject]
	if e.Subject.Kind == KindIndex {
		en = r.index.entry
	}
	if r.reach.answers(e) {
		return r.endReturnWait(), r.reach.handle(r.upstream, e) // the caller of WaitIndex must see its change
	}
	if en == nil {
		return nil, nil
	}
	if en.seq == 0 || en.seq != e.Seq {
		r.discard(en)
		return nil, nil
	}
	en.noWait, en.heard = false, e.Seq
	if e.Unknown {
		r.handleUnknown(en)
		return nil, nil
	}
	if e.End != EndUnavailable {
		r.noteReply(session, en, e.End != "")
	} else if b := session.beat.Load(); e.Refused == "" && b != nil && b.hasLeader && b.position.before(en.floor) {
		r.upstream.awaited = en.floor
	}
	if e.End != "" {
		return nil, r.handleEnd(session, en, e)
	}
	if own := r.deps.Own; own != nil {
		own.restore.noteAccepted(own.upstream.cluster())
	} else {
		r.restore.noteAccepted(r.upstream.cluster())
	}
	complete, err := en.join(e, r.deps.Budget.cfg.Bytes)
	if errors.Is(err, errOversized) && en != r.index.entry {
		r.entries.dropOversized(en)
		return nil, nil
	}
	if err != nil {
		r.dropped++
	}
	if en != r.index.entry {
		r.entries.noteParts(en)
	}
	if err != nil || complete == nil {
		return nil, err
	}
	if en == r.index.entry {
		r.endRefusal(session)
		return nil, r.handleIndex(session, complete, asOf)
	}
	if e.Subject.Kind == KindZone {
		if complete, err = r.patch(en, cmp.Or(en.actual, en.value.Load()), complete); complete == nil {
			return nil, err
		}
	}
	if en == r.zones.list.Load() {
		r.zones.keepHidden(complete)
	}
	old := en.value.Load()
	if en.state == stateProvisional && complete.Position.before(old.resume()) {
		r.upstream.resubscribe(en) // a relay has sent the change of its copy first
		return nil, nil
	}
	if (old == nil && complete.Position.before(en.floor)) || (old != nil && complete.Position.before(old.resume())) {
		r.dropped++
		return nil, fault.Newf(fault.Unavailable,
			"the server has an older state of %s than this agent, which tries another server", e.Subject)
	}
	r.upstream.floor.raise(complete.Position)
	if r.index.refused || r.upstream.isNarrow() { // the token is accepted now
		r.upstream.resubscribe(r.index.entry)
		r.endRefusal(session)
	}
	if old != nil && old.position.sameLife(complete.Position) {
		// The new value is at least as fresh as the old value, even if the server reports a greater age.
		asOf = later(asOf, old.confirmed())
	}
	now := cmp.Or(en.actual, old).next(complete, session, asOf)
	if (r.restore.mustKeep(en) && (now.lacks(old) || r.kept.awaitsTag(old, now))) || r.kept.awaitsReplication(en, now) {
		en.actual = now
		r.kept.keep(en)
		return append(r.zones.listNew(en), r.queries.listNew(en)...), nil
	}
	if r.awaitsReturn(en, old, now) {
		return nil, nil
	}
	en.actual = nil
	if en == r.zones.list.Load() {
		if now.absent() && !en.charged && r.zones.hadZones && r.zones.listed.Load() != nil {
			// Delete the zone list that entryTable.remove left on disk for an earlier entry.
			r.deps.Saved.Drop(r.cfg.Datacenter, en.subject, false)
		}
		defer r.zones.followList()
	}
	return r.entries.setValue(en, old, now), nil
}

// handleUnknown wakes the lookups of a name for which the relay has no answer in time. If the name index lacks it, they stop waiting.
func (r *receiver) handleUnknown(e *entry) {
	if !e.builtin && e.pins == 0 && e.value.Load() == nil && r.index.lacks(e.subject.hash(), e) && !e.subject.Kind.isZone() {
		r.entries.remove(e, r.entries.errUnknown(e.subject, "no server has it"))
	}
	e.wake()
}

// noteReply records that the server has answered e's Ask. Any answer shows that the server is able to resolve the ACL token.
func (r *receiver) noteReply(session *serverSession, e *entry, refused bool) {
	if !e.asked.IsZero() {
		sample := time.Since(e.asked)
		// Cap the round-trip sample at the handshake time, because the server may have delayed this reply. A starting server delays
		// the name index, and a server in a secondary datacenter may ask the primary about a new token.
		if e == r.index.entry || !session.accepts {
			sample = min(sample, session.handshake)
		}
		if !refused { // a server in a secondary datacenter asks the primary before each refusal
			r.distance.measure(e.asked, sample)
		}
		e.asked, session.accepts = time.Time{}, !refused
	}
	if session.serves {
		return
	}
	session.serves, r.upstream.unserved = true, nil
	r.full.plan(0)
	if b := session.beat.Load(); b != nil {
		r.noteHeartbeat(session, b.position, b.asOf)
		r.downstream.heartbeat(true)
	}
}

// noteHeartbeat records whether a heartbeat proves that the names were current at asOf.
func (r *receiver) noteHeartbeat(session *serverSession, t Position, asOf time.Time) {
	confirms := r.upstream.confirms(session, t)
	if confirms {
		r.upstream.confirmed = asOf
	}
	if t == (Position{}) && session.detour != (Detour{}) { // the relay lacks the names too, and knows the slack of its own path
		r.judge.excuseNewcomer(asOf)
	}
	r.judge.noteHeartbeat(confirms, asOf)
}

// handleHeartbeat records a heartbeat. A heartbeat with a zero Position proves only that the server
// is alive.
func (r *receiver) handleHeartbeat(session *serverSession, t Position, leaderAge time.Duration, asOf time.Time) {
	if t == (Position{}) {
		return
	}
	r.entries.suspendArriving()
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
	if !r.upstream.behind() && (session.serves || !t.before(r.upstream.floor)) {
		r.upstream.last.Store(&value{position: t, asOf: asOf})
	}
	if r.deps.Members != nil && !r.cfg.Relayed {
		r.confirm.disabled.Store(r.deps.Members() <= nameBurst)
	}
	r.upstream.floor.raise(t)
	if !r.upstream.opening.sameLife(r.upstream.floor) {
		r.upstream.opening = r.upstream.floor
	}
	r.downstream.heartbeat(first)
	if session.serves {
		r.downstream.refreshStale(r.deps.Clock.Now(), asOf)
	}
	if time.Since(r.zones.asked) >= zonesRetry {
		r.zones.subscribe()
	}
	if time.Since(r.queries.asked) >= zonesRetry {
		r.queries.subscribe()
	}
	r.retryToken()
	if first {
		r.reach.ask(r.upstream)
	}
}

func (r *receiver) handleEnd(session *serverSession, e *entry, why Event) error {
	r.upstream.ended(e)
	session.unfit.Store(session.detour.Relays > 0 && why.End == EndDenied && why.Refused == RefusedOther)
	switch why.End {
	case EndDenied:
		err := r.refused(e.subject, why.Refused)
		if e == r.index.entry {
			r.index.refused, r.index.refusedAt = why.Refused == RefusedToken, time.Now()
			r.loseIndex()
			return nil
		}
		if why.Refused == RefusedToken && r.restore.inherited(e) {
			r.kept.keep(e) // a new cluster lacks the token, but has not revoked it
			return err
		}
		own := r.deps.Own
		if why.Refused == RefusedToken && e.value.Load() != nil && own != nil && own.restore.awaitsToken(own.upstream.cluster()) {
			return err // Keep the name as stale: the local servers, which relay it, may be a new cluster that lacks the token.
		}
		e.seq = 0 // the server has ended the subscription
		r.entries.remove(e, err)
	case EndLimit:
		if e == r.index.entry {
			r.loseIndex()
			return nil
		}
		e.seq = 0
		if e.value.Load() != nil {
			r.entries.unsubscribe(e)
			e.endRelayed(Event{End: EndLimit}) // otherwise heartbeats would keep confirming the last value
			e.wake()
			break
		}
		r.entries.remove(e, fault.Newf(fault.Unavailable,
			"the server accepts no more catalog subscriptions of this agent; try the query again later"))
	default:
		if why.Refused != "" { // the server is at fault, so keep the known names
			r.noteUnserved(session, why.Refused)
			if session.detour.Relays > 0 {
				r.hold(session)
				return nil
			}
		}
		return fault.Newf(fault.Unavailable, "the server cannot serve %s now (%s); this agent tries another server", e.subject, why.End)
	}
	return nil
}

// loseIndex discards the name index after its subscription ends. From then on, every lookup of an
// uncached name goes to a server.
func (r *receiver) loseIndex() {
	r.index.hashes, r.index.absent, r.index.entry.seq = nil, nil, 0
	r.index.publish()
	r.downstream.indexChanged(true, nil, nil)
}

func (r *receiver) handleIndex(session *serverSession, e *Event, asOf time.Time) error {
	x := r.index
	if x.absent != nil && e.Position.before(x.absent.resume()) {
		r.dropped++
		return fault.Newf(fault.Unavailable,
			"the server has an older list of service and node names than this agent, which tries another server")
	}
	known := x.reflects(e)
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
		r.index.publish()
		x.entry.subscribed.Store(false)
		x.entry.seq, x.entry.stop = 0, true
		r.upstream.enqueue(x.entry)
		r.downstream.indexChanged(true, nil, nil)
		return nil
	}
	x.absent = newValue(e.Position, session, asOf)
	r.upstream.last.Store(x.absent)
	r.index.publish()
	r.upstream.floor.raise(e.Position)
	if known { // while a datacenter is renamed, its servers can relay for each other, and the event would circulate for ever
		r.downstream.indexChanged(false, nil, nil)
	} else {
		r.downstream.indexChanged(e.Reset, e.Added, e.Removed)
	}
	return nil
}

// noteHistory updates the mirror if the position t, which was current at asOf, belongs to a new cluster or epoch.
func (r *receiver) noteHistory(t Position, asOf time.Time) {
	r.restore.seen = later(r.restore.seen, asOf)
	changed, replaced := r.restore.note(t)
	if changed {
		r.full.noteHistory()
	}
	if !replaced {
		return
	}
	r.reach.reached, r.reach.wanted = 0, 0 // indexes restart in a new cluster or epoch
	if r.deps.Replaced != nil {
		r.deps.Replaced()
	}
}

// patch applies the DNS zone patch in e to old, which may be nil. It returns an event that carries the resulting zone as a
// document. patch releases mu while it works, because patching a large zone takes longer than lookups may wait. It returns nil if
// the subscription was replaced or ended in the meantime.
func (r *receiver) patch(en *entry, old *value, e *Event) (*Event, error) {
	var d *changefeed.Document
	if old != nil {
		d = old.document
	}
	r.mu.Unlock()
	z, err := Patched(zoneOf(d), e.Changes)
	r.mu.Lock()
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "the server sent a change of %s that does not fit; this agent reconnects: %w", e.Subject, err)
	}
	if en.seq != e.Seq {
		r.discard(en)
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
