package view

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"consul.internal/internal/logx"
)

// receiver applies a session to the parts of a mirror: it builds the Asks, checks each event, and passes it to the part that it
// concerns. Its methods are in the mirror_receiver* files.
//
// Invariants:
//   - An event changes content only if it carries the Seq of its subscription's latest Ask.
//   - Within one cluster and epoch, an entry or the name index never returns to an older position. Such an event ends the session.
//   - One event changes all parts under one hold of mu, so a reader with the lock sees none or all of it. Only patch releases mu,
//     before the zone's value changes.
//
// Only the connector calls a receiver, through sessionHandler. Those methods lock mu, and all other methods need it.
type receiver struct {
	mu     *sync.Mutex // the mirror's
	cfg    *MirrorConfig
	deps   *MirrorDeps
	doubts func(*serverSession) bool // connector.doubts

	upstream   *upstream
	entries    *entryTable
	index      *nameIndex
	zones      *zoneFollower
	queries    *queryFollower
	full       *fullCopy
	restore    *restoreWindow
	kept       *keptNames
	downstream *downstream
	reach      *reach
	judge      *judge
	distance   *distance
	confirm    *confirmer

	returning returnWait

	sessions, events, dropped uint64 // for MirrorStats
	unservedLog               logx.Throttle
}

// attach makes the session with peer the active one. It resubscribes to the name index first, then to names with
// waiting lookups, then to the remaining names.
func (r *receiver) attach(peer Peer) *serverSession {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sessions++
	session := r.upstream.activate(peer)
	r.returning.begin()
	r.judge.noteSession(peer.Trip.Slack())
	r.downstream.newSession()
	for _, e := range []*entry{r.zones.list.Load(), r.queries.list} {
		if e != nil && e.value.Load() == nil {
			r.upstream.resubscribe(e)
		}
	}
	r.upstream.resubscribe(r.index.entry)
	for e := range r.entries.byState[statePending] {
		r.upstream.resubscribe(e)
	}
	for _, e := range r.entries.bySubject {
		if e.waiters > 0 && e.value.Load() != nil {
			r.upstream.resubscribe(e)
		}
	}
	for _, e := range r.entries.bySubject {
		if e.waiters == 0 && e.value.Load() != nil {
			r.upstream.resubscribe(e)
		}
	}
	r.reach.restart()
	return session
}

// detach cleans up after a session has ended, whether it was active or held open only for RPC calls.
func (r *receiver) detach() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.upstream.held == nil {
		r.deactivate()
	}
	r.upstream.held = nil
	r.downstream.pathLost()
}

// deactivate leaves the mirror without an active session.
func (r *receiver) deactivate() {
	ended := r.upstream.deactivate()
	r.full.detach()
	r.entries.recallAll(ended)
	r.downstream.sessionLost()
}

func (r *receiver) nextAsk() (Ask, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a, ok := r.dequeueAsk()
	if session := r.upstream.session.Load(); a.Subject == QueriesSubject() && session != nil && session.noQueries {
		a.Subject = noQueriesSubject()
	}
	return a, ok
}

func (r *receiver) dequeueAsk() (Ask, bool) {
	if r.upstream.held != nil {
		return r.upstream.nextHeldAsk()
	}
	e, stop := r.upstream.dequeue()
	if e == nil {
		return r.full.nextAsk()
	}
	if stop {
		return Ask{Subject: e.subject, Stop: true}, true
	}
	if r.measures(e) {
		e.asked = time.Now()
	}
	e.floor = r.firstFloor(e)
	a := Ask{Subject: e.subject, Secret: r.upstream.secret, Seq: e.seq, Hurry: e.noWait}
	switch e {
	case r.reach.entry:
		a.From, a.Whole = r.reach.from(r.upstream.session.Load()), true
		return a, true
	case r.index.entry:
		a.From, a.Sum = r.index.absent.resume(), r.index.hashes.sum()
	default:
		a.Suspends = r.cfg.remote() && !r.cfg.Relayed
		if v := e.value.Load(); v != nil {
			a.From, a.Sum = v.resume(), cmp.Or(v.service.sum(), zoneOf(v.document).Sum())
			a.Whole = a.Sum == 0 // a position alone does not prove that the server has the same content
		}
	}
	if a.From == (Position{}) {
		a.From, a.Whole = e.floor, true
	}
	return a, true
}

// firstFloor returns the position that the first answer for e must have reached.
//
// In the own datacenter, that is all that the mirror has seen (G9). No promise orders two names of a remote datacenter, and a relay
// needs a heartbeat from there to prove that an unchanged name is as new as a changed one. So a remote answer need only be as new as
// what the mirror may have said about the same name: in an earlier session, from a removed entry, or from the name index.
func (r *receiver) firstFloor(e *entry) Position {
	u := r.upstream
	if !r.cfg.remote() || !u.opening.sameLife(u.floor) || r.index.lacked(e.subject.hash(), nil) {
		return u.floor
	}
	if u.opening.before(r.index.dropped) {
		return r.index.dropped
	}
	return u.opening
}

// measures reports whether the subscription request (Ask) for the entry e can measure the round trip to the server. Requests for
// cached names are unsuitable, because they are sent in bulk. Requests to a relay are also unsuitable, because the relay may have
// to ask its upstream server.
func (r *receiver) measures(e *entry) bool {
	if r.cfg.Relayed {
		return false
	}
	return e == r.index.entry || (e != r.reach.entry && e.value.Load() == nil)
}

// sessionEnded records why a session has ended or could not be opened.
func (r *receiver) sessionEnded(err error) {
	if errors.Is(err, ErrRemoved) && r.deps.Removed != nil {
		r.deps.Removed(r.cfg.Datacenter)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.judge.noteEnd(err)
}

// probeAsk returns the Ask that connector.search sends to test whether another server is current.
func (r *receiver) probeAsk() Ask {
	r.mu.Lock()
	defer r.mu.Unlock()
	return Ask{Subject: probeSubject(), From: r.upstream.floor, Whole: true, Secret: r.upstream.secret, Seq: 1}
}

// heartbeatOverdue forwards the latest heartbeat to the relay's subscribers before the connector switches servers. This keeps their
// names from turning stale prematurely during the switch.
func (r *receiver) heartbeatOverdue() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.downstream.heartbeat(true)
}
