package view

import (
	"slices"
	"time"
)

// change identifies a reply that is the same for all subscribers in the same state.
type change struct {
	subject  Subject
	from, to any    // versions of the subject; from is nil for the whole content, or Ask.Sum
	rules    string // Filter.Rules of the subscriber
}

// reply has the events for a change, and the service that the subscriber has
// afterwards.
type reply struct {
	events  []Event
	service *Service
}

// replyCache has the latest replies, so that a change of a service with thousands of
// subscribers is compared and encoded once.
type replyCache struct {
	replies map[change]*reply
	since   time.Time
}

const (
	// keepReplies is how long replies are kept: until a change has reached all
	// subscribers.
	keepReplies = time.Second
	// maxReplies is the maximum number of replies.
	maxReplies = 64
)

// get returns the reply for a change, or nil.
func (r *replyCache) get(c change) *reply { return r.replies[c] }

func (r *replyCache) put(c change, new *reply) {
	if len(r.replies) >= maxReplies {
		r.replies = nil
	}
	if r.replies == nil {
		r.replies, r.since = map[change]*reply{}, time.Now()
	}
	r.replies[c] = new
}

// expire removes all replies when they are older than keepReplies.
func (r *replyCache) expire(now time.Time) {
	if r.replies != nil && now.Sub(r.since) > keepReplies {
		r.replies = nil
	}
}

// newReply returns a reply whose content is encoded once.
func newReply(e Event, s *Service) *reply {
	a := &reply{split(e), s}
	for i := range a.events {
		a.events[i].Shared = new(Encoding)
	}
	return a
}

// eventsFor returns the events of a reply for one subscriber.
func (a *reply) eventsFor(seq uint64, token Token, leaderAge time.Duration) []Event {
	out := slices.Clone(a.events)
	for i := range out {
		out[i].Seq, out[i].LeaderAge = seq, leaderAge
	}
	if len(out) > 0 { // only the last part of a large event has a token
		out[len(out)-1].Token = token
	}
	return out
}
