package view

import (
	"errors"
	"time"
)

// A relay may refuse to serve names because of a DNS token. The subscribing server then keeps the session open (a "held" session;
// see receiver.hold), because RPC calls from that server and its subscribers follow the session's route, and must work regardless of
// the DNS token.
//
// For lookups, the mirror acts as if disconnected: it serves last known answers, searches for another server, and periodically
// retries the relay.

// heldRetry is how often a mirror retries a relay that refuses to serve names because of a DNS token.
const heldRetry = time.Second

// errServed ends a heldSession once the relay serves names again, so that the next session resubscribes to all names. Its kind must
// not be fault.Unavailable, or the Source would avoid the relay.
var errServed = errors.New("the server passes on the names again")

// heldSession is a session with a relay that refuses to serve names. It stays open as the route of RPC calls. The mirror's mu
// guards it.
type heldSession struct {
	*serverSession
	asked time.Time // when the relay was last asked
	due   bool      // the next Ask is yet to be sent
	seq   uint64    // Seq of the last Ask
}

// path returns the open session, whether it is active or held open only for RPC calls, or nil.
func (u *upstream) path() *serverSession {
	if u.held != nil {
		return u.held.serverSession
	}
	return u.session.Load()
}

// nextHeldAsk returns the Ask that tests whether the relay serves names again, if a retry is due.
func (u *upstream) nextHeldAsk() (Ask, bool) {
	h := u.held
	if !h.due {
		return Ask{}, false
	}
	h.due, h.seq = false, u.nextSeq()
	return Ask{Subject: Subject{Kind: KindIndex}, Whole: true, Secret: u.secret, Seq: h.seq}, true
}
