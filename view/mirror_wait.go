package view

import (
	"context"
	"time"

	"consul.internal/internal/fault"
)

// reach lets callers wait until a Mirror has all changes up to an index of the log. The
// mirror subscribes to a node that cannot exist, and its Ask has the index that the
// server must have applied before it answers. A session sends events in order, so that
// everything that changed before has arrived by then. The mirror's mu guards all fields
// but entry.
type reach struct {
	entry   *entry        // of probeSubject; subscribed while an answer is awaited
	reached uint64        // the mirror has all changes up to this index
	asked   uint64        // the index of the last Ask
	wanted  uint64        // the highest index that a caller waits for
	waiters int           // callers that wait
	left    time.Time     // when the mirror last left a server that was behind
	changed chan struct{} // closed and replaced when reached grows
}

// probeSubject returns a node that cannot exist: the catalog rejects names with a NUL
// byte.
func probeSubject() Subject { return Subject{KindNode, "\x00"} }

// from returns the position that the server must have reached, in the epoch of the
// session.
func (r *reach) from(session *serverSession) Token {
	t := session.beat.Load().token
	t.Index = r.asked
	return t
}

// restart discards the Ask of the previous session.
func (r *reach) restart() {
	r.entry.seq, r.entry.queued = 0, false
	r.entry.subscribed.Store(false)
}

// answers reports whether an event is the awaited answer.
func (r *reach) answers(e Event) bool {
	return r.entry.seq != 0 && e.Seq == r.entry.seq && e.Subject == r.entry.subject
}

// WaitIndex waits until the mirror has all changes up to an index of the datacenter's
// log. It returns the context's error if that ends first.
func (m *Mirror) WaitIndex(ctx context.Context, index uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reach.waiters++
	defer func() { m.reach.waiters-- }()
	for m.reach.reached < index {
		m.reach.wanted = max(m.reach.wanted, index)
		m.askReach()
		changed := m.reach.changed
		m.mu.Unlock()
		var err error
		select {
		case <-changed:
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-m.life.Done():
			err = fault.Newf(fault.Unavailable, "this agent is shutting down and no longer waits for catalog updates")
		}
		m.mu.Lock()
		if err != nil {
			return err
		}
	}
	return nil
}

// askReach asks the server for the highest index that a caller waits for. It does
// nothing while an answer is awaited, and before the session's first heartbeat, which
// has the epoch. mu is held.
func (m *Mirror) askReach() {
	r, session := &m.reach, m.conn.session.Load()
	if r.waiters == 0 || r.wanted <= r.reached || r.entry.subscribed.Load() || session == nil || session.beat.Load() == nil {
		return
	}
	r.asked, r.entry.seq = r.wanted, 0
	r.entry.subscribed.Store(true)
	m.conn.enqueue(r.entry)
}

// handleReach handles the server's answer. Its error ends the session, so that another
// server is used. mu is held.
func (m *Mirror) handleReach(e Event) error {
	r := &m.reach
	r.restart()
	if e.End == EndUnavailable {
		if now := time.Now(); now.Sub(r.left) > leaveAgain {
			r.left = now
			return fault.Newf(fault.Unavailable, "the server has not reached index %d of the raft log in time; this agent tries another server", r.asked)
		}
	} else { // a server that refuses the subject (denied, limit) never answers
		r.reached = max(r.reached, r.asked)
		close(r.changed)
		r.changed = make(chan struct{})
	}
	m.askReach()
	return nil
}

// leaveAgain is the minimum time between two changes of the server because it is
// behind. All servers may be.
const leaveAgain = 10 * time.Second

// HasLeader reports whether the server of the present session has heard from a leader
// lately. Servers report a change at once.
func (m *Mirror) HasLeader() bool {
	session := m.conn.session.Load()
	if session == nil {
		return false
	}
	b := session.beat.Load()
	return b != nil && b.hasLeader
}

// LeaderSilence is the age at which a leader's last message counts as too old. It is
// several of raft's heartbeats, and less than an election takes.
const LeaderSilence = 800 * time.Millisecond
