package view

import (
	"errors"
	"time"
)

// errHeldUp has no kind, because the server is not at fault.
var errHeldUp = errors.New("this agent was frozen or suspended, so the events that have waited for it are of unknown age; it connects again")

// backlogTime is how long it may take to read the events that have waited during a short hold-up.
const backlogTime = 100 * time.Millisecond

// arrivals dates the events of a session. An event carries its age when it was sent, and may have waited in the socket since.
// While the agent runs, connector.watch limits that wait, because it ends a silent session. A longer gap between two events
// thus shows that the agent itself was held up. All times are those of MirrorDeps.Clock.
type arrivals struct {
	last      time.Time // when the previous event was read, or the session was opened
	heldSince time.Time // the value of last before the latest hold-up
	heldUntil time.Time // the end of that hold-up's backlog
}

// date returns when an event that is read now has arrived. After a short hold-up that is the earliest possible time, which spares
// an overloaded agent a new session. After a long one, only a new session shows that an event is not old.
func (a *arrivals) date(now time.Time, silenceLimit, staleAfter time.Duration) (time.Time, error) {
	if gap := now.Sub(a.last); gap > max(silenceLimit, staleAfter) {
		return time.Time{}, errHeldUp
	} else if gap > silenceLimit {
		a.heldSince, a.heldUntil = a.last, now.Add(backlogTime)
	}
	a.last = now
	if now.Before(a.heldUntil) {
		return a.heldSince, nil
	}
	return now, nil
}
