package view

import (
	"sync/atomic"
	"time"
)

// serverSession is the state of a session with a server. Values keep referring to it after it
// ends, because its last heartbeat determines their age.
type serverSession struct {
	beat      atomic.Pointer[heartbeat] // latest heartbeat, or nil if none has arrived
	detour    Detour                    // zero if connected to a server in the mirrored datacenter rather than to a relay
	full      bool                      // see Peer.Full
	zones     bool                      // see Peer.Zones
	id        uint64                    // random, never 0
	peer      string                    // human-readable description of the server
	via       Via                       // the relay, unless the session is direct
	opened    time.Time
	handshake time.Duration // how long this server took to accept the session; 0 if unknown
	doubt     chan struct{} // signals a heartbeat that leaves the names stale; capacity 1
	serves    bool          // the server has answered an Ask; guarded by the mirror's mu
	accepts   bool          // the server has accepted the token of an Ask; guarded by the mirror's mu
	unfit     atomic.Bool   // the server is a relay, and does not share its names with the mirror's token
	ping      chan struct{} // signals that a heartbeat is wanted now; capacity 1
	pinged    Position      // the mirror's floor at the last such signal; guarded by the mirror's mu
}

type heartbeat struct {
	position  Position
	asOf      time.Time
	hasLeader bool // the server has heard from a leader recently
}

// current reports whether v is kept up to date by the active session.
func (c *connector) current(v *value) bool {
	session := c.session.Load()
	return session != nil && v.session == session
}

// sessionCluster returns the cluster of the current session, or "". Like noteAccepted and awaitsToken it takes no
// lock, so the mirrors of other datacenters may call it.
func (m *Mirror) sessionCluster() string {
	if session := m.conn.session.Load(); session != nil {
		if b := session.beat.Load(); b != nil {
			return b.position.Cluster
		}
	}
	return ""
}

// isNarrow reports whether the relay of the active session denies the mirror's token, although it is valid.
func (m *Mirror) isNarrow() bool {
	session := m.conn.session.Load()
	return session != nil && session.unfit.Load()
}

// behind reports whether the servers have older data than the mirror has seen. The caller holds m.mu.
func (m *Mirror) behind() bool { return m.awaited != Position{} }

// confirms reports whether a heartbeat confirms the datacenter, which it does only in a session that serves names. One
// without a position comes from a relay that has lost its source.
func (m *Mirror) confirms(session *serverSession, t Position) bool {
	return t != Position{} && session.serves && !m.behind()
}

// catchUp asks the server for a heartbeat if it has sent changes since its last one. Only a heartbeat shows that the other
// names are as new, and the next regular one may come later than a DNS query waits. The caller holds the mirror's mu.
func (c *connector) catchUp() {
	session := c.session.Load()
	if session == nil || session.pinged == c.m.floor {
		return
	}
	if b := session.beat.Load(); b != nil && b.position.before(c.m.floor) {
		session.pinged = c.m.floor
		signal(session.ping)
	}
}

func (c *connector) resubscribe(e *entry) {
	e.seq, e.stop, e.queued, e.parts, e.actual = 0, false, false, nil, nil
	if e.subscribed.Load() {
		c.enqueue(e)
	}
}

// enqueue queues an entry whose subscription must be started or ended.
func (c *connector) enqueue(e *entry) {
	if c.session.Load() == nil || e.queued {
		return // the next session subscribes to all entries
	}
	e.queued = true
	c.outbox = append(c.outbox, e)
	signal(c.send)
}

// maxSingle limits concurrent one-off (unreserved) subscriptions. It fits within the 512
// subscriptions per session that a server accepts beyond an agent's budget.
const maxSingle = 400

// mayAsk reports whether an Ask for e may be sent now. An unreserved entry must first claim one
// of the maxSingle one-off slots. The caller holds the mirror's mu.
func (c *connector) mayAsk(e *entry) bool {
	if e.reserved || e == c.m.index.entry || e == c.m.reach.entry {
		c.ended(e) // release any one-off slot that e held earlier
		return true
	}
	if _, again := c.single[e]; !again && len(c.single) >= maxSingle {
		return false
	}
	c.single[e] = struct{}{}
	return true
}

// ended releases e's one-off slot, if any, and queues the next entry waiting for a slot. The
// caller holds the mirror's mu.
func (c *connector) ended(e *entry) {
	if _, single := c.single[e]; !single {
		return
	}
	delete(c.single, e)
	for len(c.delayed) > 0 {
		next := c.delayed[0]
		c.delayed[0] = nil
		c.delayed = c.delayed[1:]
		next.queued = false
		if next.subscribed.Load() || next.stop {
			c.enqueue(next)
			return
		}
	}
}
