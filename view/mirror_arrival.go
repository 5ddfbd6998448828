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

	beat    time.Time     // when the previous heartbeat was read
	longest time.Duration // the longest gap between two events since then
}

// date returns when an event that is read now has arrived. After a short hold-up that is the earliest possible time, which spares
// an overloaded agent a new session. After a long one, only a new session shows that an event is not old.
func (a *arrivals) date(now time.Time, silenceLimit, staleAfter time.Duration) (time.Time, error) {
	if gap := now.Sub(a.last); gap > max(silenceLimit, staleAfter) {
		return time.Time{}, errHeldUp
	} else if gap > silenceLimit {
		a.heldSince, a.heldUntil = a.last, now.Add(backlogTime)
	}
	a.last, a.longest = now, max(a.longest, now.Sub(a.last))
	if now.Before(a.heldUntil) {
		return a.heldSince, nil
	}
	return now, nil
}

// dateHeartbeat corrects the result of date for a heartbeat that is overdue. It may have waited in the network, or during a hold-up
// that was too short for date. It is dated back to when it was due, unless other events show that the session was flowing.
func (a *arrivals) dateHeartbeat(arrived time.Time, dueAfter time.Duration) time.Time {
	if !a.beat.IsZero() {
		waited := min(a.last.Sub(a.beat)-dueAfter, a.longest)
		if due := a.last.Add(-waited); due.Before(arrived) {
			arrived = due
		}
	}
	a.beat, a.longest = a.last, 0
	return arrived
}
