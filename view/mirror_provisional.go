package view

// The first lookup of a remote name cannot wait for a round trip on a far path. A current full copy therefore answers it at once. The
// entry is provisional until its own subscription answers. That subscription sends the fingerprint of the provisional value, so a large
// service does not cross the path a second time.
//
// Heartbeats confirm a provisional value like any other, here and at the Relay's subscribers. So the entry must get each change of the copy
// before the next heartbeat, and must be suspended as soon as the copy is not current. A server ends each chunk of changes with a
// Progress, which calls followCopy.
//
// For example, web is looked up at index 5 and drained at index 6. The chunk with the drain reaches the entry, then the heartbeat with
// index 6 arrives, and then the link is cut. The subscription has never answered, but the last known answer has the drain.
//
// The mirror's mu is held in all functions of this file.

// answerFromCopy makes the subscribed entry e provisional, if it has no current value and the full copy has one.
func (t *entryTable) answerFromCopy(e *entry) {
	old := e.value.Load()
	if !t.cfg.remote() || t.full.state != FullCurrent || t.full.names[e.subject] == nil || (old != nil && t.upstream.current(old)) {
		return
	}
	v := t.full.lastKnown(e.subject, t.index)
	if v == nil || (old != nil && (!old.position.sameLife(v.position) || v.position.before(old.resume()))) {
		return
	}
	t.byState.move(e, stateProvisional)
	t.setProvisional(e, v)
}

func (t *entryTable) setProvisional(e *entry, v *value) {
	v.session = t.upstream.session.Load()
	v.earlier = v.beat()
	t.adopt(e, v)
}

// followCopy passes the full copy's changes on to the provisional entries, or suspends these if the copy is not current. It also
// answers the pending entries that the copy has gained, because the name index lists them before their subscriptions answer.
func (t *entryTable) followCopy() {
	for e := range t.byState[statePending] {
		if e.subscribed.Load() {
			t.answerFromCopy(e)
		}
	}
	for e := range t.byState[stateProvisional] {
		switch {
		case t.full.state != FullCurrent:
			t.suspend(e)
		case t.full.content(e.subject) != e.value.Load().content:
			t.setProvisional(e, t.full.value(e.subject))
		}
	}
}
