package view

import "time"

// A Relay serves full copies from its mirror's full copy, and only while the mirror's copy is current. The mirror's mu is held in
// all functions of this file.

// startFull starts a subscription of KindFull.
func (s *relaySession) startFull(sub *relaySubscription, a Ask) error {
	f := &s.m.full
	sub.full, sub.answered = new(fullSender), true
	switch {
	case f.state.Refusal():
		sub.full.stop(f.refusalFor(sub))
	case f.state != FullCurrent:
		sub.full.stop(FullWaiting)
	case f.proof.resume().before(a.From):
		again := askAgain()
		again.Seq = a.Seq
		return s.end(again)
	default:
		v := new(survey)
		for subject, n := range f.names {
			v.add(subject, n.digest)
		}
		sub.full.begin(a.Sums, v)
		sub.sending = true
	}
	s.subscriptions[a.Subject], f.relayed[sub] = sub, struct{}{}
	s.mark(sub)
	return nil
}

// refusalFor returns the FullState to send to sub while the relay itself has no full copy. Normally that is FullNoRelay. If the
// relay's token was refused and sub uses a different token, it is FullWaiting, so that the subscriber keeps its copy. With the same
// token it is FullToken; see Event.ForOtherToken.
func (f *fullCopy) refusalFor(sub *relaySubscription) FullState {
	switch {
	case f.state != FullToken:
		return FullNoRelay
	case sub.hasOtherToken():
		return FullWaiting
	}
	return FullToken
}

// continueFull handles Ask.More, a subscriber's request for the next chunk of a full copy.
func (s *relaySession) continueFull(a Ask) {
	if sub := s.subscriptions[fullSubject()]; sub != nil && sub.sending && sub.seq == a.Seq && sub.full.sent == FullLoading {
		sub.full.paused = false
		s.mark(sub)
	}
}

// relayChange queues a change of the mirror's full copy for relay subscribers. The change is sent once the copy is current again.
func (f *fullCopy) relayChange(subject Subject, old, now content) {
	for sub := range f.relayed {
		if sub.sending {
			sub.full.note(subject, &old, now)
		}
	}
}

// relayState notifies relay subscribers of the state of the mirror's full copy.
func (f *fullCopy) relayState() {
	for sub := range f.relayed {
		s := sub.session
		switch state := f.state; {
		case state.Refusal() && sub.full.sent != f.refusalFor(sub):
			sub.sending = false
			sub.full.stop(f.refusalFor(sub))
			s.mark(sub)
		case sub.sending:
			s.mark(sub)
		case state == FullCurrent:
			s.drop(sub)
			again := askAgain()
			again.Seq = sub.seq
			s.mustEnd(again)
		}
	}
}

// fullEvents returns the next chunk of a full copy.
func (s *relaySession) fullEvents(sub *relaySubscription, now time.Time) (events []Event) {
	f := &s.m.full
	head := Event{Subject: sub.subject, Seq: sub.seq}
	if f.proof != nil {
		head.Position, head.LeaderAge = f.proof.resume(), max(0, now.Sub(f.proof.confirmed()))
	}
	switch {
	case sub.full.notice != nil, f.state == FullCurrent:
		events, head.Full = sub.full.chunk(!sub.transfer.empty(), func(subject Subject, old *content) []Event {
			e, ok := fullUpdate(subject, old, f.content(subject))
			if !ok {
				return nil
			}
			e.Seq, e.Position, e.LeaderAge = head.Seq, head.Position, head.LeaderAge
			return split(e)
		})
	case sub.full.sent == FullCurrent: // heartbeats must not confirm the subscriber's copy for now
		sub.full.sent, head.Full = FullWaiting, &Progress{State: FullWaiting}
	}
	return s.chunkEvents(sub, events, head, now)
}
