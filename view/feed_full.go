package view

import (
	"iter"
	"math"
	"time"

	"consul.internal/model/catalog"
)

// FullLimits sets the limits beyond which a Feed stops serving full copies of the catalog to client agents. Servers of remote
// datacenters are exempt, because there are few of them.
type FullLimits struct {
	Names  int // maximum size of the name index: services, nodes and addresses
	Pushes int // maximum of (changed names per second) * (client agents at this server)
}

// DefaultFullLimits returns the default limits of a server.
func DefaultFullLimits() FullLimits {
	return FullLimits{
		Names:  10000, // about 10 MB at each agent
		Pushes: 5000,  // about an eighth of a core
	}
}

const (
	// pushWindow is the time over which pushes are averaged, so that a deployment may exceed the limit for a moment.
	pushWindow = time.Minute
	// pushCalm is how long the push rate must stay below half of FullLimits.Pushes before client agents get full copies again.
	pushCalm = 30 * time.Minute
	// transferCost paces the loading of full copies: each transferred name delays the next client agent's transfer by this much.
	transferCost = 50 * time.Microsecond
	// transferBurst is how much transferCost delay may accumulate before client agents are told to retry later.
	transferBurst = time.Second
)

// fullFeed is a Feed's state for full copies. The feed's mu guards it.
type fullFeed struct {
	sending map[*feedSubscription]struct{} // full-copy subscriptions that are being served
	clients int                            // number of client agents' subscriptions, including refused ones
	refusal FullState                      // why client agents get no full copy, or ""
	large   bool                           // the name index exceeds FullLimits.Names
	pushes  float64                        // changed names times clients, even while copies are refused; decays over pushWindow
	counted time.Time                      // when pushes was updated
	calm    time.Time                      // FullLimits.Pushes counts as exceeded until this time
	timer   *time.Timer                    // calls judgeFull when calm is reached; may be nil
	free    time.Time                      // when the accumulated transferCost delay ends
}

// content returns the directory's data for s, whose kind must be part of full copies.
func (d *Directory) content(s Subject) content {
	switch s.Kind {
	case KindService, KindEndpoints:
		return content{service: d.service(s)}
	case KindNode:
		return content{node: d.nodes.load(s.Name)}
	}
	return content{document: d.documents.load(s)}
}

// contents iterates over all names that belong in a full copy, with their data. It may miss concurrent changes.
func (d *Directory) contents() iter.Seq2[Subject, content] {
	return func(yield func(Subject, content) bool) {
		for _, k := range []Kind{KindService, KindEndpoints} {
			for s := range d.servicesOf(k).values() {
				if !yield(Subject{k, catalog.Fold(s.Name)}, content{service: s}) {
					return
				}
			}
		}
		for n := range d.Nodes() {
			if !yield(Subject{KindNode, catalog.Fold(n.Node.Name)}, content{node: n}) {
				return
			}
		}
		for doc := range d.documents.values() {
			if s := documentSubject(doc); s.Kind.inFull() && !yield(s, content{document: doc}) {
				return
			}
		}
	}
}

// content returns the part of c that may be read.
func (f *Filter) content(c content) content {
	return content{service: f.service(c.service), node: f.node(c.node), document: f.document(c.document)}
}

// beforeBatch returns the current content of the names that a batch is about to change. It returns nil if there are no full-copy
// subscribers.
func (f *Feed) beforeBatch(t *batchSubjects) map[Subject]*content {
	if t == nil || len(f.subscriptions[fullSubject()]) == 0 {
		return nil
	}
	before := map[Subject]*content{}
	for s := range t.present {
		if s.Kind.inFull() {
			before[s] = new(f.dir.content(s))
		}
	}
	return before
}

// afterBatch queues a batch's changes for the full-copy subscribers.
func (f *Feed) afterBatch(before map[Subject]*content) {
	f.judgeFull(len(before))
	if len(before) == 0 {
		return
	}
	for s, old := range before {
		now := f.dir.content(s)
		for sub := range f.full.sending {
			sub.full.note(s, old, now)
		}
	}
	for sub := range f.full.sending {
		sub.session.mark(sub)
	}
}

// judgeFull adds the number of changed names to the push rate, and decides whether client agents get full copies. Both FullLimits
// have hysteresis, because the initial load is the most expensive part of a copy.
func (f *Feed) judgeFull(changes int) {
	g, limits, now := &f.full, f.cfg.Full, time.Now()
	g.pushes = g.pushes*math.Exp(-float64(now.Sub(g.counted))/float64(pushWindow)) + float64(changes*g.clients)
	g.counted = now
	rate := g.pushes / pushWindow.Seconds()
	if rate > float64(limits.Pushes) || (now.Before(g.calm) && rate > float64(limits.Pushes)/2) {
		g.calm = now.Add(pushCalm)
	}
	g.large = len(f.counts) > limits.Names || (g.large && len(f.counts) > limits.Names-limits.Names/8)
	var refusal FullState
	switch {
	case g.large:
		refusal = FullNames
	case now.Before(g.calm):
		refusal = FullPushes
		f.judgeFullAt(g.calm)
	}
	if refusal == g.refusal {
		return
	}
	g.refusal = refusal
	for sub := range f.subscriptions[fullSubject()] {
		switch {
		case sub.server:
		case refusal == "":
			sub.session.deny(sub, askAgain())
		default:
			f.refuseFull(sub)
		}
	}
}

func (f *Feed) judgeFullAt(at time.Time) {
	if f.full.timer != nil || f.closed {
		return
	}
	f.full.timer = time.AfterFunc(time.Until(at), func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.full.timer = nil
		f.judgeFull(0)
	})
}

func askAgain() Event { return Event{Subject: fullSubject(), Full: &Progress{State: FullAgain}} }

func (f *Feed) refuseFull(sub *feedSubscription) {
	delete(f.full.sending, sub)
	sub.full.stop(f.full.refusal)
	sub.session.mark(sub)
}

// startFull starts a subscription of KindFull. The caller holds the feed's mu, which is released while the directory is read.
func (s *feedSession) startFull(sub *feedSubscription, a Ask) error {
	f, g, now := s.feed, &s.feed.full, time.Now()
	sub.full, sub.server, sub.answered = &fullSender{paused: true}, a.Server, true
	if !a.Server {
		g.clients++
	}
	f.judgeFull(0)
	switch {
	case sub.ended:
		return nil
	case !a.Server && g.refusal != "":
		f.refuseFull(sub)
		return nil
	case !s.canAnswer(a.From), !a.Server && g.free.Sub(now) > transferBurst:
		s.drop(sub)
		again := askAgain()
		again.Seq = a.Seq
		return s.end(again)
	}
	g.sending[sub] = struct{}{}
	// Charge transferCost for the worst case now, because other subscribers may arrive while the lock is released.
	most := len(f.counts)
	g.free = later(g.free, now).Add(time.Duration(most) * transferCost)
	filter, life := sub.filter, f.life
	f.mu.Unlock()
	v := new(survey)
	for subject, c := range f.dir.contents() {
		if c = filter.content(c); c != (content{}) {
			v.add(subject, digestOf(subject, c, life))
		}
	}
	f.mu.Lock()
	if _, sending := g.sending[sub]; sending {
		sub.full.begin(a.Sums, v)
		const surveyShare = 8 // reading a name costs about an eighth of sending it
		g.free = g.free.Add(-time.Duration(max(0, most-most/surveyShare-len(sub.full.unsent))) * transferCost)
		s.mark(sub)
	}
	return nil
}

// continueFull handles Ask.More, a subscriber's request for the next chunk of a full copy.
func (s *feedSession) continueFull(a Ask) {
	sub := s.subscriptions[fullSubject()]
	if _, sending := s.feed.full.sending[sub]; sending && sub.seq == a.Seq && sub.full.sent == FullLoading {
		sub.full.paused = false
		s.mark(sub)
	}
}

// dropFull removes a subscription of KindFull.
func (f *Feed) dropFull(sub *feedSubscription) {
	delete(f.full.sending, sub)
	if !sub.server {
		f.full.clients--
	}
}

// fullEvents returns the next chunk of a full copy.
func (s *feedSession) fullEvents(sub *feedSubscription) []Event {
	f := s.feed
	if !sub.answered { // the rights or the epoch have changed, so the copy must be compared again
		s.deny(sub, askAgain())
		return nil
	}
	age := f.deps.LeaderAge()
	events, p := sub.full.chunk(!sub.transfer.empty(), func(subject Subject, old *content) []Event {
		return f.fullReply(subject, old, &sub.filter).eventsFor(sub.seq, f.life, age)
	})
	return s.chunkEvents(sub, events, Event{Subject: sub.subject, Seq: sub.seq, Position: f.life, LeaderAge: age, Full: p}, time.Now())
}

// fullReply returns the reply that updates one name of a full copy. Replies are cached, so that a change is encoded once for all
// subscribers.
func (f *Feed) fullReply(subject Subject, old *content, filter *Filter) *reply {
	now := f.dir.content(subject)
	what := change{subject: subject, to: now, rules: filter.Rules}
	if old != nil {
		what.from = *old
		if r := f.replies.get(what); r != nil {
			return r
		}
		old = new(filter.content(*old))
	}
	r := new(reply)
	if e, ok := fullUpdate(subject, old, filter.content(now)); ok {
		r = newReply(e, nil)
	}
	if old != nil {
		f.replies.put(what, r)
	}
	return r
}
