package view

import (
	"errors"
	"time"
)

// A server holds its session with a relay that refuses to serve it because of a DNS token. The session is also the path of
// calls, for this server and for those that subscribe at it, and calls must not depend on that token. For names, the mirror is
// without a session: it gives last known answers, searches for another server, and asks the relay again.

// heldRetry is how often a held session asks whether the relay serves it.
const heldRetry = time.Second

// errServed ends a held session, so that the next one subscribes to all names. It is not of the kind fault.Unavailable,
// for which the Source would avoid the relay.
var errServed = errors.New("the server passes on the names again")

// heldSession is the state of a held session. The mirror's mu guards it.
type heldSession struct {
	*serverSession
	asked time.Time // when the relay was last asked
	due   bool      // the next Ask is yet to be sent
	seq   uint64    // of the last Ask
}

// path returns the active or the held session, or nil.
func (u *upstream) path() *serverSession {
	if u.held != nil {
		return u.held.serverSession
	}
	return u.session.Load()
}

// hold turns the active session into a held one. The caller holds m.mu.
func (m *Mirror) hold(session *serverSession) {
	m.deactivate()
	m.upstream.held = &heldSession{serverSession: session, asked: time.Now()}
	session.unfit.Store(true)
	signal(session.doubt)
}

// handleHeld handles an event of the held session. An error ends the session. The caller holds m.mu.
func (m *Mirror) handleHeld(e Event) error {
	h := m.upstream.held
	switch {
	case e.Heartbeat:
		signal(h.doubt)
		if time.Since(h.asked) >= heldRetry {
			h.asked, h.due = time.Now(), true
			signal(m.upstream.send)
		}
	case h.seq == 0 || e.Seq != h.seq: // left from the time when the session was active
	case e.End != EndUnavailable:
		return errServed
	case e.Refused != "":
		m.noteUnserved(h.serverSession, e.Refused)
	}
	return nil
}

// nextHeldAsk returns the Ask of the held session, if one is due.
func (u *upstream) nextHeldAsk() (Ask, bool) {
	h := u.held
	if !h.due {
		return Ask{}, false
	}
	h.due, h.seq = false, u.nextSeq()
	return Ask{Subject: Subject{Kind: KindIndex}, Whole: true, Secret: u.secret, Seq: h.seq}, true
}
