package view

import (
	"testing"
)

func TestUpstreamLimitsOneOffSubscriptions(t *testing.T) {
	u := newUpstream("")
	u.activate(Peer{})
	starts := func(e *entry) bool {
		e.subscribed.Store(true)
		u.enqueue(e)
		next, stop := u.dequeue()
		return next == e && !stop
	}
	entries := make([]entry, maxSingle+1)
	for i := range entries {
		if got := starts(&entries[i]); got != (i < maxSingle) {
			t.Fatalf("subscription %d starts: %v", i, got)
		}
	}
	if !starts(&entry{reserved: true}) || !starts(&entry{builtin: true}) {
		t.Error("an entry that needs no one-off slot waits for one")
	}
	u.ended(&entries[0])
	if next, _ := u.dequeue(); next != &entries[maxSingle] {
		t.Error("the waiting entry does not get the free slot")
	}
}

func TestOnlyAServingUpstreamConfirms(t *testing.T) {
	u, at := newUpstream(""), Position{"c1", 0, 5}
	session := u.activate(Peer{})
	if !u.connected() || u.serving() || u.confirms(session, at) {
		t.Error("a new session must be connected, and no more")
	}
	session.serves = true
	if !u.serving() || !u.confirms(session, at) || u.confirms(session, Position{}) {
		t.Error("a serving session must confirm by the heartbeats that have a position")
	}
	u.awaited = Position{"c1", 0, 9}
	if u.confirms(session, at) {
		t.Error("a server that is behind confirms the datacenter")
	}
	if u.deactivate() != session || u.connected() || u.serving() {
		t.Error("the session outlasts deactivate")
	}
}
