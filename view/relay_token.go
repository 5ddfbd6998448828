package view

import (
	"context"
	"errors"
	"slices"
)

// ErrServerToken is returned by MirrorConfig.MayShare if the relay's own token is at fault. The subscriber then keeps its cached
// names and tries another server.
var ErrServerToken = errors.New("this server's DNS token cannot read the names of the remote datacenter")

// hasOtherToken reports whether sub uses a different ACL token than the mirror. If so, a refusal of the mirror's token does not
// apply to sub.
func (sub *relaySubscription) hasOtherToken() bool {
	m := sub.session.m
	return m.cfg.CheckSecret && sub.secret != m.upstream.secret
}

// endEvent returns the event that ends sub because the mirror's own subscription has ended. If the mirror's token was refused and
// sub uses a different token, the event is EndUnavailable, so that the subscriber keeps its cached names.
func (sub *relaySubscription) endEvent(why Event) Event {
	if sub.hasOtherToken() {
		why = why.ForOtherToken()
	}
	why.Subject, why.Seq = sub.subject, sub.seq
	return why
}

// RefusesToken reports whether e ends a subscription or a full copy because of the subscriber's token.
func (e Event) RefusesToken() bool {
	return (e.End == EndDenied && e.Refused != "") || (e.Full != nil && e.Full.State == FullToken)
}

// ForOtherToken returns the event for a subscriber whose names are read with the server's token instead of its own. A refusal of that
// token becomes a fault of the server, so that the subscriber keeps its names and its full copy.
func (e Event) ForOtherToken() Event {
	switch {
	case !e.RefusesToken():
	case e.Full != nil:
		e.Full = &Progress{State: FullWaiting}
	default:
		e.End, e.Refused = EndUnavailable, RefusedOther
	}
	return e
}

// Reauthorize ends the subscriptions whose ACL tokens are no longer accepted. Call it when ACLs
// change.
func (r *Relay) Reauthorize(ctx context.Context) {
	m := r.m
	m.mu.Lock()
	defer m.mu.Unlock()
	m.downstream.rightsVersion++
	bySecret := map[string][]*relaySubscription{}
	for s := range m.downstream.sessions {
		for _, sub := range s.subscriptions {
			bySecret[sub.secret] = append(bySecret[sub.secret], sub)
		}
	}
	for secret, all := range bySecret {
		why := m.downstream.refusal(ctx, secret)
		if why == nil {
			if all = slices.DeleteFunc(all, func(sub *relaySubscription) bool { return sub.subject != QueriesSubject() }); len(all) > 0 {
				why = m.downstream.queriesRefusal(ctx, secret)
			}
		}
		if why == nil {
			continue
		}
		for _, sub := range all {
			if s := sub.session; s.subscriptions[sub.subject] == sub {
				s.drop(sub)
				why.Subject, why.Seq = sub.subject, sub.seq
				s.ends = append(s.ends, *why) // at most one per subscription, so skip the maxEnds check
				s.wake()
			}
		}
	}
}

func (s *relaySession) Renew(from, to string) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	for _, sub := range s.subscriptions {
		sub.renew(from, to)
	}
}
