package view

import "time"

// A heartbeat confirms all values of its session. A suspended entry is the exception: its value is a last known answer until the
// subscription delivers the next one. The mirror's mu is held in all functions of this file.

// relayPatience is how long the Relay's subscribers wait for a suspended entry. Their other names age meanwhile.
const relayPatience = 300 * time.Millisecond

// suspend keeps heartbeats from confirming e's value until its subscription delivers the next one, also at the Relay's subscribers.
func (t *entryTable) suspend(e *entry) {
	t.detach(e)
	for sub := range e.relayed {
		sub.doubt()
	}
}

// noteParts records whether an update of e is incomplete, after a part has arrived.
func (t *entryTable) noteParts(e *entry) {
	if e.state != stateProvisional {
		t.byState.followValue(e)
	}
}

// suspendArriving suspends the entries whose updates a heartbeat has overtaken, as Ask.Suspends promises. Call it before the heartbeat
// counts.
//
// If an update takes long, the Relay ends its subscriptions to that name, so that heartbeats confirm the other names again. A subscriber
// keeps its last known answer, and subscribes again at its next lookup.
func (t *entryTable) suspendArriving() {
	for _, state := range [...]entryState{stateArriving, statePending} { // a Relay's subscriber may have a value for a pending entry
		for e := range t.byState[state] {
			if state == statePending && e.parts == nil {
				continue
			}
			t.suspend(e) // also if a new Ask has replaced the subscription: the value still lacks the update
			for sub := range e.relayed {
				if sub.unconfirmed && e.parts != nil && time.Since(e.began) >= relayPatience {
					sub.confirmed(true)
					sub.end(Event{End: EndLimit})
				}
			}
		}
	}
}

// discard records that an event of a superseded Ask for e was not applied. Heartbeats vouch for that event, so they must not confirm e until
// the next Ask is answered. That takes seconds on a far path with losses, as after a new secret.
func (r *receiver) discard(e *entry) {
	switch x := r.index; {
	case !e.subscribed.Load(), e.state == stateProvisional:
	case e.seq != 0 && e.heard == e.seq: // earlier Asks end before that reply, so the event is from a full copy that was stopped
	case e != x.entry:
		r.entries.suspend(e)
	case x.absent != nil:
		x.absent = x.absent.lastKnown()
		x.publish()
		r.downstream.indexSuspended()
	}
}
