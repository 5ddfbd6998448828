package view

import (
	"context"
	"time"

	"consul.internal/internal/fault"
)

// reach lets callers wait until a Mirror has caught up to a raft index. The mirror subscribes to
// a node that cannot exist, with an Ask that the server answers only after applying that index.
// Events arrive in order, so the answer proves that all earlier changes have been received. The
// mirror's mu guards all fields except entry.
type reach struct {
	entry   *entry        // entry for probeSubject; subscribed while a probe is outstanding
	reached uint64        // the mirror has all changes up to this index
	asked   uint64        // the index of the last Ask
	wanted  uint64        // the highest index that a caller waits for
	waiters int           // number of waiting callers
	left    time.Time     // when the mirror last abandoned a lagging server
	changed chan struct{} // closed and replaced when reached grows
}

// probeSubject returns a node that cannot exist: the catalog rejects names with a NUL
// byte.
func probeSubject() Subject { return Subject{KindNode, "\x00"} }

// from returns the position that the server must have reached, in the epoch of the
// session.
func (r *reach) from(session *serverSession) Position {
	t := session.beat.Load().position
	t.Index = r.asked
	return t
}

// restart discards the outstanding probe, such as that of a previous session.
func (r *reach) restart() {
	r.entry.seq, r.entry.queued = 0, false
	r.entry.subscribed.Store(false)
}

// answers reports whether e is the reply to the outstanding probe.
func (r *reach) answers(e Event) bool {
	return r.entry.seq != 0 && e.Seq == r.entry.seq && e.Subject == r.entry.subject
}

// WaitIndex blocks until the mirror has received all changes up to the given raft index. If ctx
// is done first, it returns the context's cause.
func (m *Mirror) WaitIndex(ctx context.Context, index uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reach.waiters++
	defer func() { m.reach.waiters-- }()
	for m.reach.reached < index {
		m.reach.wanted = max(m.reach.wanted, index)
		m.reach.ask(&m.upstream)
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

// ask sends a probe for the highest index that any caller is waiting for. It does nothing
// while a probe is outstanding, or until the session's first heartbeat has supplied the epoch.
func (r *reach) ask(u *upstream) {
	session := u.session.Load()
	needed := r.waiters != 0 && r.wanted > r.reached
	epochKnown := session != nil && session.beat.Load() != nil
	if !needed || !epochKnown || r.entry.subscribed.Load() {
		return
	}
	r.asked, r.entry.seq = r.wanted, 0
	r.entry.subscribed.Store(true)
	u.enqueue(r.entry)
}

// handle processes the reply to a probe. Returning an error ends the session, so that
// another server is tried.
func (r *reach) handle(u *upstream, e Event) error {
	r.restart()
	if e.End == EndUnavailable {
		if now := time.Now(); now.Sub(r.left) > leaveAgain {
			r.left = now
			return fault.Newf(fault.Unavailable,
				"the server has not reached index %d of the raft log in time; this agent tries another server", r.asked)
		}
	} else { // count a refusal (denied, limit) as reached too, since no answer will follow
		r.reached = max(r.reached, r.asked)
		close(r.changed)
		r.changed = make(chan struct{})
	}
	r.ask(u)
	return nil
}

// leaveAgain is the minimum interval between switching away from lagging servers, since every
// server may be lagging.
const leaveAgain = 10 * time.Second

// HasLeader reports whether the connected server has heard from a leader recently. Servers report
// changes to this immediately.
func (m *Mirror) HasLeader() bool {
	session := m.upstream.session.Load()
	if session == nil {
		return false
	}
	b := session.beat.Load()
	return b != nil && b.hasLeader
}

// LeaderSilence is how long a server may go without hearing from a leader before it counts as
// leaderless. It spans several raft heartbeats but is shorter than an election.
const LeaderSilence = 800 * time.Millisecond
