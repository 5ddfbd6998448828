package view

import (
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
)

// refused returns the error for lookups of a subject that a server has denied. mu is
// held.
func (m *Mirror) refused(s Subject, why string) error {
	err := ErrNoToken
	switch why {
	case RefusedToken:
	case RefusedOther:
		err = ErrOtherToken
		if m.upstream.isNarrow() {
			err = ErrNarrowToken
		}
	default:
		return fault.Newf(fault.Denied,
			"the token does not permit reading %s of datacenter %s: give the agent's DNS token read permission on it", s, m.cfg.Datacenter)
	}
	return m.deps.Refused(m.cfg.Datacenter, err)
}

// noteUnserved records that a relay cannot serve the mirror because of a token. mu is held.
func (m *Mirror) noteUnserved(session *serverSession, why string) {
	err := ErrNarrowToken
	if why != RefusedNarrow {
		err = errRelayToken(session.via)
	}
	if m.unserved == nil && why != RefusedNarrow && m.unservedLog.Allow(m.cfg.Idle) {
		m.deps.Logger.Warn("a server does not pass on the names of a datacenter; known names are stale unless another server does",
			zap.String("datacenter", m.cfg.Datacenter), zap.Error(err))
	}
	m.unserved, m.unservedAt = err, time.Now()
}

// tokenRetry is how often a server retries a token that a remote datacenter has refused.
const tokenRetry = 5 * time.Second

// retryToken periodically resubscribes to the name index while a server's token is refused. MirrorStatus thus shows when the token
// has become valid, even if there are no lookups. mu is held.
func (m *Mirror) retryToken() {
	x := &m.index
	lacksRights := x.refused || m.upstream.isNarrow()
	due := x.entry.seq == 0 && time.Since(x.refusedAt) >= tokenRetry
	if lacksRights && m.cfg.MayShare != nil && due {
		m.upstream.resubscribe(x.entry)
	}
}

// endRefusal records that a server has accepted the token. mu is held.
func (m *Mirror) endRefusal(session *serverSession) {
	narrow := session.unfit.Swap(false)
	if (m.index.refused || narrow) && m.full.state == FullToken {
		m.full.plan(0)
	}
	m.index.refused = false
}

// hold stops using the active session for names, but keeps it open as the route of RPC calls. The caller holds m.mu.
func (m *Mirror) hold(session *serverSession) {
	m.deactivate()
	m.upstream.held = &heldSession{serverSession: session, asked: time.Now()}
	session.unfit.Store(true)
	notify.Signal(session.doubt)
}

// handleHeld handles an event from a relay that has refused to serve names (see heldSession). An error ends the session. The caller
// holds m.mu.
func (m *Mirror) handleHeld(e Event) error {
	h := m.upstream.held
	switch {
	case e.Heartbeat:
		notify.Signal(h.doubt)
		if time.Since(h.asked) >= heldRetry {
			h.asked, h.due = time.Now(), true
			notify.Signal(m.upstream.send)
		}
	case h.seq == 0 || e.Seq != h.seq: // ignore replies to Asks sent while the session was active
	case e.End != EndUnavailable:
		return errServed
	case e.Refused != "":
		m.noteUnserved(h.serverSession, e.Refused)
	}
	return nil
}
