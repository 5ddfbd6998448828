package view

import (
	"errors"
	"time"
)

// errHeldUp ends a session after this agent was frozen. It has no fault kind, because the server is not to blame.
var errHeldUp = errors.New("this agent was frozen or suspended, so the events that have waited for it are of unknown age; it is reconnecting")

// backlogTime is the time allowed for reading the events that queued up while the agent was briefly stalled.
const backlogTime = 100 * time.Millisecond

// arrivals estimates when a session's events arrived. An event carries its age at the time of sending, but may then wait in the
// socket while the agent is stalled. A gap between events that exceeds connector.silenceLimit reveals such a stall, because a
// running agent would have ended the session (see connector.watch). All times come from MirrorDeps.Clock.
//
// Event.Delay is more exact, but it misses a suspension of this machine.
type arrivals struct {
	last      time.Time // when the previous event was read, or the session was opened
	heldSince time.Time // when the last event before the agent's latest stall was read
	heldUntil time.Time // events read before this time count as that stall's backlog

	beat    time.Time     // when the previous heartbeat was read
	longest time.Duration // the longest gap between two events since the previous heartbeat

	suspended time.Duration // the machine's total suspended time at the previous event
}

// slack returns how much of a far path's slack extends the silence limit for the next call of date. On such a path, a gap is usually a
// lost packet, and Event.Delay dates the events behind it. So all of the slack counts, unless the machine's total suspended time has grown.
func (a *arrivals) slack(ofPath, suspended time.Duration) time.Duration {
	slept := suspended != a.suspended
	a.suspended = suspended
	if slept {
		return 0
	}
	return ofPath
}

// date estimates the arrival time of an event that is read at now. If the agent was stalled briefly, date returns the earliest
// possible time, so that an overloaded agent need not reconnect. After a long stall it returns errHeldUp, because only a new
// session can prove that events are fresh.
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

// dateHeartbeat backdates a late heartbeat to the time when it was due. The heartbeat may have been delayed by the network, or by a
// stall too short for arrivals.date to detect. The correction is limited to the longest gap between events since the previous
// heartbeat.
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
