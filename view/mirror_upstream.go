package view

import (
	"math/rand/v2"
	"sync/atomic"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/internal/roundtrip"
)

// serverSession is the state of a session with a server. Values keep referring to it after it
// ends, because its last heartbeat determines their age.
type serverSession struct {
	beat      atomic.Pointer[heartbeat] // latest heartbeat, or nil if none has arrived
	detour    Detour                    // zero if connected to a server in the mirrored datacenter rather than to a relay
	id        uint64                    // random, never 0
	peer      string                    // human-readable description of the server
	via       Via                       // the relay, unless the session is direct
	opened    time.Time
	handshake time.Duration       // how long this server took to accept the session; 0 if unknown
	trip      *roundtrip.Estimate // nil unless the server is in another datacenter
	doubt     chan struct{}       // wakes connector.search if the names are still stale after a heartbeat; capacity 1
	noQueries bool                // Peer.NoQueries
	serves    bool                // the server has answered an Ask; guarded by the mirror's mu
	accepts   bool                // the server has accepted the token of an Ask; guarded by the mirror's mu
	unfit     atomic.Bool         // the server is a relay that refuses to serve names to the mirror's token
	ping      chan struct{}       // signals that a heartbeat is wanted now; capacity 1
	pinged    Position            // upstream.floor when ping was last signaled; guarded by the mirror's mu
}

type heartbeat struct {
	position  Position
	asOf      time.Time
	hasLeader bool // the server has heard from a leader recently
}

// upstream is a mirror's connection state: the session, the queued Asks, and the positions seen so far. The comment on Mirror lists
// the possible states. The mirror's mu guards all fields, but session and last may be read without the lock.
type upstream struct {
	session atomic.Pointer[serverSession] // the active session, or nil
	held    *heldSession                  // set only while session is nil
	outbox  []*entry                      // entries whose subscription must be started or ended
	single  map[*entry]struct{}           // entries with a one-off (unreserved) subscription in this session
	delayed []*entry                      // entries waiting for a one-off slot; see maxSingle
	send    chan struct{}                 // signals that there is an Ask to send; capacity 1
	seq     uint64
	secret  string    // the ACL token of all Asks
	renewed time.Time // when the token last got a new secret
	floor   Position  // highest position seen from any server; see entry.floor
	opening Position  // the floor when the session or its epoch began; see receiver.firstFloor
	// awaited is set to floor when a server fails to reach that position even though it has a leader. It is cleared once any server
	// reaches the position.
	awaited Position
	// confirmed is the time of the last heartbeat for which confirms was true.
	confirmed time.Time
	// beatCluster and beatAt describe the last heartbeat of any cluster, with or without a leader.
	beatCluster string
	beatAt      time.Time

	last       atomic.Pointer[value] // latest confirmation from a server, or nil if there is none yet
	unserved   error                 // why the last relay refused to serve this mirror's token; nil once a server answers
	unservedAt time.Time
}

func newUpstream(secret string) upstream {
	return upstream{secret: secret, send: make(chan struct{}, 1), single: map[*entry]struct{}{}}
}

// activate makes a new session with peer the active one.
func (u *upstream) activate(peer Peer) *serverSession {
	session := &serverSession{
		detour: peer.Detour(), peer: peer.Description, handshake: peer.Handshake, opened: time.Now(), doubt: make(chan struct{}, 1),
		trip: peer.Trip, noQueries: peer.NoQueries, via: peer.Via, ping: make(chan struct{}, 1),
	}
	session.id, u.opening = rand.Uint64()|1, u.floor
	u.outbox, u.delayed = nil, nil
	clear(u.single)
	u.session.Store(session)
	return session
}

// deactivate discards the Asks of the active session, and returns that session.
func (u *upstream) deactivate() *serverSession {
	ended := u.session.Swap(nil)
	u.outbox, u.delayed = nil, nil
	return ended
}

// connected reports whether there is an active session.
func (u *upstream) connected() bool { return u.session.Load() != nil }

// serving reports whether there is an active session whose server has answered an Ask.
func (u *upstream) serving() bool {
	session := u.session.Load()
	return session != nil && session.serves
}

// current reports whether v is kept up to date by the active session.
func (u *upstream) current(v *value) bool {
	session := u.session.Load()
	return session != nil && v.session == session
}

// cluster returns the cluster of the current session, or "". It needs no lock, so the mirrors of other datacenters may call it.
func (u *upstream) cluster() string {
	if session := u.session.Load(); session != nil {
		if b := session.beat.Load(); b != nil {
			return b.position.Cluster
		}
	}
	return ""
}

// isNarrow reports whether the active session's relay refuses the mirror's token as valid but insufficient.
func (u *upstream) isNarrow() bool {
	session := u.session.Load()
	return session != nil && session.unfit.Load()
}

// outOfReach reports whether a reply of the active session's server takes longer than any lookup waits.
func (u *upstream) outOfReach() bool {
	session := u.session.Load()
	return session != nil && roundtrip.Near+session.trip.Excess() >= maxWait
}

// behind reports whether the servers have older data than the mirror has seen.
func (u *upstream) behind() bool { return u.awaited != Position{} }

// confirms reports whether a heartbeat at position t proves that the datacenter is current. The session's server must have answered
// an Ask, and must not be behind the mirror. A heartbeat without a position never counts: it comes from a relay that has lost its
// upstream server.
func (u *upstream) confirms(session *serverSession, t Position) bool {
	return t != Position{} && session.serves && !u.behind()
}

// catchUp requests a heartbeat if the server has sent changes since its last heartbeat. Only a heartbeat advances the position of
// the unchanged names, and the next regular heartbeat may come too late for a waiting DNS query.
func (u *upstream) catchUp() {
	session := u.session.Load()
	if session == nil || session.pinged == u.floor {
		return
	}
	if b := session.beat.Load(); b != nil && b.position.before(u.floor) {
		session.pinged = u.floor
		notify.Signal(session.ping)
	}
}

func (u *upstream) resubscribe(e *entry) {
	e.seq, e.stop, e.queued, e.parts, e.actual = 0, false, false, nil, nil
	if e.subscribed.Load() {
		u.enqueue(e)
	}
}

// enqueue queues an entry whose subscription must be started or ended.
func (u *upstream) enqueue(e *entry) {
	if !u.connected() || e.queued {
		return // the next session subscribes to all entries
	}
	e.queued = true
	u.outbox = append(u.outbox, e)
	notify.Signal(u.send)
}

// dequeue returns the next entry whose subscription must be started or stopped, or nil. For a start, it assigns the entry a new
// seq.
func (u *upstream) dequeue() (next *entry, stop bool) {
	for len(u.outbox) > 0 {
		e := u.outbox[0]
		u.outbox[0] = nil
		u.outbox = u.outbox[1:]
		e.queued = false
		subscribed := e.subscribed.Load()
		if subscribed && e.seq == 0 && !u.mayAsk(e) {
			e.queued = true
			u.delayed = append(u.delayed, e)
			if !e.stop {
				continue
			}
			subscribed = false // ends the subscription at the server
		}
		switch {
		case subscribed && e.seq == 0: // replaces an earlier subscription too
			e.seq, e.stop, e.asked = u.nextSeq(), false, time.Time{}
			return e, false
		case !subscribed && e.stop:
			e.stop = false
			u.ended(e)
			return e, true
		}
	}
	return nil, false
}

// nextSeq returns the sequence number for a new Ask.
func (u *upstream) nextSeq() uint64 {
	u.seq++
	return u.seq
}

// maxSingle limits the concurrent one-off subscriptions, which have no slot in the Budget and end after their first answer. It must
// not exceed 512, the number of extra subscriptions that a server allows per session.
const maxSingle = 400

// mayAsk reports whether an Ask for e may be sent now. An unreserved entry must first claim one
// of the maxSingle one-off slots.
func (u *upstream) mayAsk(e *entry) bool {
	if e.reserved || e.builtin {
		u.ended(e) // release any one-off slot that e held earlier
		return true
	}
	if _, again := u.single[e]; !again && len(u.single) >= maxSingle {
		return false
	}
	u.single[e] = struct{}{}
	return true
}

// ended releases e's one-off slot, if any, and queues the next entry waiting for a slot.
func (u *upstream) ended(e *entry) {
	if _, single := u.single[e]; !single {
		return
	}
	delete(u.single, e)
	for len(u.delayed) > 0 {
		next := u.delayed[0]
		u.delayed[0] = nil
		u.delayed = u.delayed[1:]
		next.queued = false
		if next.subscribed.Load() || next.stop {
			u.enqueue(next)
			return
		}
	}
}
