package view

// entryState says where the value of an entry comes from, and so whether a heartbeat may confirm it. An entry starts as pending, or
// as last known if it is from disk. The mirror's mu guards it.
//
//	State          Value           A heartbeat                          Next state
//	pending        none            confirms nothing                     any
//	expected       none            confirms nothing                     any but pending
//	lastKnown      old             confirms nothing                     live at the subscription's answer; provisional; arriving
//	provisional    the full copy's confirms it                          live at the subscription's answer; lastKnown if the copy ages
//	live           the server's    of its own session confirms it       lastKnown if an event is lost or the subscription ends; arriving
//	arriving       lacks an update first detaches it from the session   live at the last part; lastKnown if the subscription ends
//	removed        frozen          confirms nothing                     none
//
// TestHeartbeatConfirmsOnlyTheTruth checks that no heartbeat confirms a value that lacks a change.
type entryState uint8

const (
	stateExpected entryState = iota // like statePending, for a list that the mirror follows by itself; no limit counts it
	statePending
	stateLastKnown
	stateProvisional // see mirror_provisional.go
	stateLive
	stateArriving // see mirror_suspended.go
	stateRemoved
)

// stateIndex has the entries of those states that the mirror walks through. The others have no set, which saves memory.
type stateIndex [stateRemoved + 1]map[*entry]struct{}

func newStateIndex() stateIndex {
	return stateIndex{statePending: {}, stateProvisional: {}, stateArriving: {}}
}

// move is the only function that changes the state of an entry.
func (x *stateIndex) move(e *entry, to entryState) {
	if e.state == to || e.state == stateRemoved {
		return
	}
	delete(x[e.state], e)
	if e.state = to; x[to] != nil {
		x[to][e] = struct{}{}
	}
}

// followValue gives an entry the state that its value and its subscription imply. That ends stateProvisional.
func (x *stateIndex) followValue(e *entry) {
	switch v := e.value.Load(); {
	case v == nil:
	case e.parts != nil:
		x.move(e, stateArriving)
	case v.session != nil:
		x.move(e, stateLive)
	default:
		x.move(e, stateLastKnown)
	}
}

func (e *entry) removed() bool { return e.state == stateRemoved }
