package view

import (
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
)

// refused returns the error for lookups of a subject that a server has denied.
func (r *receiver) refused(s Subject, why string) error {
	err := ErrNoToken
	switch why {
	case RefusedToken:
	case RefusedOther:
		err = ErrOtherToken
		if r.upstream.isNarrow() {
			err = ErrNarrowToken
		}
	default:
		return fault.Newf(fault.Denied,
			"the token does not permit reading %s of datacenter %s: give the agent's DNS token read permission on it", s, r.cfg.Datacenter)
	}
	return r.deps.Refused(r.cfg.Datacenter, err)
}

var errSecretUnknown = fault.Newf(fault.Unavailable,
	"the server does not know the new secret of this agent's DNS token yet; this agent tries another server")

// refusesTooEarly reports whether e refuses a secret that is so new that the server may have missed it. A server that was just cut off
// or removed from its cluster takes StaleAfter to notice that it lags. The mirror keeps its names meanwhile.
func (r *receiver) refusesTooEarly(e Event) bool {
	return e.End == EndDenied && e.Refused == RefusedToken && time.Since(r.upstream.renewed) < 2*r.cfg.StaleAfter
}

// noteUnserved records that a relay cannot serve the mirror because of a token.
func (r *receiver) noteUnserved(session *serverSession, why string) {
	err := ErrNarrowToken
	if why != RefusedNarrow {
		err = errRelayToken(session.via)
	}
	if r.upstream.unserved == nil && why != RefusedNarrow && r.unservedLog.Allow(r.cfg.Idle) {
		r.deps.Logger.Warn("a server does not pass on the names of a datacenter; known names are stale unless another server does",
			zap.String("datacenter", r.cfg.Datacenter), zap.Error(err))
	}
	r.upstream.unserved, r.upstream.unservedAt = err, time.Now()
}

// tokenRetry is how often a server retries a token that a remote datacenter has refused.
const tokenRetry = 5 * time.Second

// retryToken periodically resubscribes to the name index while a server's token is refused. MirrorStatus thus shows when the token
// has become valid, even if there are no lookups.
func (r *receiver) retryToken() {
	x := r.index
	lacksRights := x.refused || r.upstream.isNarrow()
	due := x.entry.seq == 0 && time.Since(x.refusedAt) >= tokenRetry
	if lacksRights && r.cfg.MayShare != nil && due {
		r.upstream.resubscribe(x.entry)
	}
}

// endRefusal records that a server has accepted the token.
func (r *receiver) endRefusal(session *serverSession) {
	narrow := session.unfit.Swap(false)
	if (r.index.refused || narrow) && r.full.state == FullToken {
		r.full.plan(0)
	}
	r.index.refused = false
}

// hold stops using the active session for names, but keeps it open as the route of RPC calls.
func (r *receiver) hold(session *serverSession) {
	r.deactivate()
	r.upstream.held = &heldSession{serverSession: session, asked: time.Now()}
	session.unfit.Store(true)
	notify.Signal(session.doubt)
}

// handleHeld handles an event from a relay that has refused to serve names (see heldSession). An error ends the session.
func (r *receiver) handleHeld(e Event) error {
	h := r.upstream.held
	switch {
	case e.Heartbeat:
		notify.Signal(h.doubt)
		if time.Since(h.asked) >= heldRetry {
			h.asked, h.due = time.Now(), true
			notify.Signal(r.upstream.send)
		}
	case h.seq == 0 || e.Seq != h.seq: // ignore replies to Asks sent while the session was active
	case e.End != EndUnavailable:
		return errServed
	case e.Refused != "":
		r.noteUnserved(h.serverSession, e.Refused)
	}
	return nil
}
