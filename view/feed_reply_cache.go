package view

import (
	"slices"
	"time"
)

// change is the key of the reply cache. It identifies a reply that is the same for all subscribers in the same state.
type change struct {
	subject  Subject
	from, to any    // the subject's old and new versions; from may also be nil (send everything) or a fingerprint (Ask.Sum)
	rules    string // Filter.Rules of the subscriber
}

// reply holds the events for a change, and the service that results from applying them.
type reply struct {
	events  []Event
	service *Service
	visible bool // the subscriber may read some of the content
}

// replyCache caches recent replies, so that a change to a service with thousands of subscribers
// is diffed and encoded only once.
type replyCache struct {
	replies map[change]*reply
	since   time.Time
}

const (
	// keepReplies is how long replies are cached: long enough for a change to reach all subscribers.
	keepReplies = time.Second
	// maxReplies is the cache's capacity. A full cache is cleared.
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

// newReply splits e into parts whose encodings are shared by all subscribers.
func newReply(e Event, s *Service) *reply {
	a := &reply{split(e), s, s != nil || len(e.Changes) > 0}
	for i := range a.events {
		a.events[i].Shared = new(Encoding)
	}
	return a
}

// eventsFor returns a copy of the reply's events with the per-subscriber fields filled in.
func (a *reply) eventsFor(seq uint64, position Position, leaderAge time.Duration) []Event {
	out := slices.Clone(a.events)
	for i := range out {
		out[i].Seq, out[i].LeaderAge = seq, leaderAge
	}
	if len(out) > 0 { // only the last part of a large event has a position
		out[len(out)-1].Position = position
	}
	return out
}
