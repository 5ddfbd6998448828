package view

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
)

// FullBudget limits the full copies of all of an agent's mirrors. It is separate from Budget, so a name that nobody has
// asked for never displaces one that is in use.
type FullBudget struct {
	limit   int
	server  bool
	saved   Storage
	loading chan struct{} // holds a value for each mirror that is loading

	mu   sync.Mutex // may be locked while a mirror's mu is held, never the other way round
	used int
}

// NewFullBudget returns a budget of about the given number of bytes, for a server or a client agent. The copies are saved
// in saved, which may be nil.
func NewFullBudget(bytes int, server bool, saved Storage) *FullBudget {
	const loading = 4 // leaves room for heartbeats on a slow link that carries many datacenters
	if saved == nil {
		saved = noStorage{}
	}
	return &FullBudget{limit: bytes, server: server, saved: saved, loading: make(chan struct{}, loading)}
}

// resize changes a reservation, and reports false if the new one does not fit.
func (b *FullBudget) resize(reserved *int, to int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if to > *reserved && to-*reserved > b.limit-b.used {
		return false
	}
	b.used, *reserved = b.used+to-*reserved, to
	return true
}

// FullStats describes a mirror's full copy.
type FullStats struct {
	State    FullState
	Complete bool // the copy has all names, as of now or of the last contact
	Names    int
	Bytes    int // estimated memory
}

// fullCopy is a mirror's copy of all names; see session_full.go. Lookups use it only when no server answers them; see
// mirror_recall.go. The mirror's mu guards it, and the caller holds that unless a method says otherwise.
type fullCopy struct {
	fullDeps

	state    FullState
	names    map[Subject]*fullName
	sums     [fullBuckets]uint64
	proof    *value // says when the copy was last complete, or is nil; it has a session while the state is FullCurrent
	complete uint64 // versions at proof
	versions uint64 // sum of the versions of all names
	derived  *derivedNames
	seen     map[Subject]Position // lookups have seen the name at this position, so an older copy must not answer
	dotted   int                  // nodes with a dot in their name
	bytes    int
	expected int         // the size that the server has announced, until the copy is current
	reserved int         // in the budget
	former   atomic.Bool // the copy is of a cluster that has been replaced, and is kept until the new one has its data
	relayed  map[*relaySubscription]struct{}
	dropped  bool // a refusal has deleted the copy, and it has not been current since

	seq      uint64 // of the subscription in this session, or 0
	asks     []Ask  // not sent yet
	large    entry  // collects the parts of a large event
	doubtful map[Subject]struct{}
	due      time.Time     // when to subscribe; zero for never
	failures int           // subscriptions that have ended since the copy was current
	wake     chan struct{} // signals a change of due or of the state; capacity 1
}

// fullDeps is what a fullCopy needs of its mirror.
type fullDeps struct {
	datacenter string
	budget     *FullBudget // nil if the agent keeps no full copies
	upstream   *upstream
	restore    *restoreWindow       // only read
	herdTime   func() time.Duration // see connector.herdTime
	clock      boottime.Clock
	log        *zap.Logger
}

func newFullCopy(deps fullDeps) fullCopy {
	state := FullWaiting
	if deps.budget == nil {
		state = FullOff
	}
	return fullCopy{
		fullDeps: deps, state: state, wake: make(chan struct{}, 1),
		names: map[Subject]*fullName{}, relayed: map[*relaySubscription]struct{}{},
	}
}

// fullName is one name of a full copy.
type fullName struct {
	*value
	digest
}

const (
	// fullSpread is how many times longer than herdTime the agents of a datacenter take to compare their copies.
	fullSpread = 10
	// fullRetryMax is the longest backoff after a server has ended the subscription.
	fullRetryMax = 30 * time.Second
	// fullTokenRetry is the longest backoff while the token is refused.
	fullTokenRetry = 5 * time.Minute
	// fullMemoryRetry is how often a mirror asks whether a datacenter fits into the budget now.
	fullMemoryRetry = time.Hour
	// fullReturnFirst and fullReturnMax bound the backoff for a copy that has outgrown the budget, which is often for a short time.
	fullReturnFirst = 5 * time.Second
	fullReturnMax   = 10 * time.Minute
	// fullSlotTime is how long a mirror that is loading makes others wait.
	fullSlotTime = 10 * time.Second
)

func (f *fullCopy) content(s Subject) content {
	if n := f.names[s]; n != nil {
		return n.content
	}
	return content{}
}

// version returns a number that changes whenever the name is received again. Unlike its digest, it does not depend on how the
// content is saved.
func (n *fullName) version(s Subject) uint64 { return s.hash() * (2*n.position.Index + 1) }

// set replaces a name, or deletes it if v is absent.
func (f *fullCopy) set(s Subject, v *value) {
	f.derived = nil
	dotted := 0
	if s.Kind == KindNode && strings.Contains(s.Name, ".") {
		dotted = 1
	}
	if old := f.names[s]; old != nil {
		f.sums[old.bucket] -= old.sum
		f.bytes -= old.digest.weight
		f.dotted -= dotted
		f.versions -= old.version(s)
		delete(f.names, s)
	}
	if v.absent() {
		return
	}
	n := &fullName{value: v, digest: digestOf(s, v.content, v.position)}
	f.names[s] = n
	f.sums[n.bucket] += n.sum
	f.bytes += n.digest.weight
	f.dotted += dotted
	f.versions += n.version(s)
}

// load reads the saved copy. It is complete only if the versions of its names add up to the saved sum.
// The result says when the copy was complete, also if it no longer fits into the budget, or is nil.
func (f *fullCopy) load(date func(*value)) (complete *value) {
	var proof *Record
	for _, r := range f.budget.saved.Load(f.datacenter) {
		if r.Subject.Kind == KindFull {
			proof = &r
		} else if v := r.value(); v != nil && r.Subject.Kind.inFull() {
			scrubDefinitions(f.budget.saved, r, v)
			date(v)
			f.set(r.Subject, v)
		}
	}
	if proof != nil && proof.Changed == f.versions {
		f.proof, f.complete = newValue(proof.Position, nil, proof.Learned), proof.Changed
		date(f.proof)
		complete = f.proof
	}
	if !f.budget.resize(&f.reserved, f.bytes) {
		f.drop(FullMemory)
	}
	return complete
}

// saveProof saves when the copy was complete.
func (f *fullCopy) saveProof() {
	if f.proof != nil {
		f.budget.saved.Put(Record{
			Datacenter: f.datacenter, Subject: fullSubject(), Position: f.proof.resume(), Changed: f.complete,
			Learned: f.clock.Wall(f.proof.confirmed()),
		})
	}
}

// run subscribes to the full copy whenever that is due, until ctx is done. It takes mu, which is the mirror's.
func (f *fullCopy) run(ctx context.Context, mu sync.Locker) {
	for {
		mu.Lock()
		var due <-chan time.Time
		if !f.due.IsZero() {
			due = time.After(time.Until(f.due))
		}
		mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		case <-due:
			f.subscribeInSlot(ctx, mu)
		}
	}
}

// subscribeInSlot subscribes when few other mirrors are loading, and returns when the next one may. It takes mu.
func (f *fullCopy) subscribeInSlot(ctx context.Context, mu sync.Locker) {
	select {
	case f.budget.loading <- struct{}{}:
		defer func() { <-f.budget.loading }()
	case <-ctx.Done():
		return
	}
	over := time.After(fullSlotTime)
	mu.Lock()
	defer mu.Unlock()
	f.subscribe()
	for waits := true; waits && f.state == FullLoading; {
		mu.Unlock()
		select {
		case <-f.wake:
		case <-over:
			waits = false
		case <-ctx.Done():
			waits = false
		}
		mu.Lock()
	}
}

// plan schedules a subscription after the given pause, if the session serves names. The more agents there are, the longer
// they wait.
func (f *fullCopy) plan(pause time.Duration) {
	if f.budget == nil || !f.upstream.serving() {
		return
	}
	f.due = time.Now().Add(pause + rand.N(fullSpread*f.herdTime()+1))
	if f.former.Load() {
		f.due = later(f.due, f.restore.until)
	}
	signal(f.wake)
}

// noteHistory keeps the copy of a former cluster for as long as the mirror keeps its other names.
func (f *fullCopy) noteHistory() {
	former := f.proof != nil && f.proof.position.Cluster != f.restore.position.Cluster
	if f.former.Swap(former) || former {
		f.stop(FullWaiting)
		f.plan(0)
	}
}

// subscribe subscribes, if that is still due.
func (f *fullCopy) subscribe() {
	session := f.upstream.session.Load()
	if f.due.IsZero() || time.Now().Before(f.due) {
		return
	}
	f.due = time.Time{}
	f.former.Store(false)
	if !session.full {
		f.drop(FullOldServer) // nobody would tell it of changes and of lost rights
		return
	}
	f.seq = f.upstream.nextSeq()
	a := Ask{Subject: fullSubject(), From: f.upstream.floor, Whole: true, Secret: f.upstream.secret, Seq: f.seq, Server: f.budget.server}
	if len(f.names) > 0 {
		a.Sums = slices.Clone(f.sums[:])
	}
	f.send(a)
	f.setState(FullLoading)
}

func (f *fullCopy) send(a Ask) {
	f.asks = append(f.asks, a)
	signal(f.upstream.send)
}

// nextAsk returns an Ask that waits to be sent.
func (f *fullCopy) nextAsk() (a Ask, ok bool) {
	if len(f.asks) == 0 {
		return a, false
	}
	a, f.asks = f.asks[0], f.asks[1:]
	return a, true
}

// setState sets the state. Heartbeats confirm the copy only while it is FullCurrent.
func (f *fullCopy) setState(state FullState) {
	if state != FullCurrent && f.proof != nil && f.proof.session != nil {
		f.proof = f.proof.lastKnown()
		f.saveProof()
	}
	if state != f.state {
		f.state = state
		signal(f.wake)
	}
	f.relayState()
}

// stop ends the subscription, and keeps the copy.
func (f *fullCopy) stop(state FullState) {
	f.asks = nil
	if f.seq != 0 && f.upstream.connected() {
		f.send(Ask{Subject: fullSubject(), Stop: true})
	}
	f.seq, f.due, f.doubtful, f.large.parts, f.expected = 0, time.Time{}, nil, nil, 0
	f.budget.resize(&f.reserved, min(f.reserved, f.bytes))
	f.setState(state)
}

// drop deletes the copy from memory and disk.
func (f *fullCopy) drop(why FullState) {
	if why.Refusal() && len(f.names) > 0 && !f.dropped {
		f.dropped = true
		f.log.Warn("the full copy of a datacenter is dropped, so names that are not in use will not be answered during an outage; "+
			"\"consul doctor\" names the remedy", zap.String("datacenter", f.datacenter), zap.String("reason", string(why)))
	}
	for s := range f.names {
		f.budget.saved.Drop(f.datacenter, s, false)
	}
	if len(f.names) > 0 || f.proof != nil {
		f.budget.saved.Drop(f.datacenter, fullSubject(), true)
	}
	f.names, f.sums, f.proof, f.derived, f.doubtful = map[Subject]*fullName{}, [fullBuckets]uint64{}, nil, nil, nil
	f.seen, f.versions, f.dotted, f.bytes, f.expected = nil, 0, 0, 0, 0
	f.former.Store(false)
	f.budget.resize(&f.reserved, 0)
	f.setState(why)
}

// forget ends the subscription and deletes the copy, after the token has changed or the datacenter was removed.
func (f *fullCopy) forget() {
	if f.budget != nil {
		f.stop(FullToken) // the subscribers of a Relay drop their copies too
		f.drop(FullWaiting)
		f.failures = 0
	}
}

// detach keeps the copy as it is when a session has ended.
func (f *fullCopy) detach() {
	switch state := f.state; {
	case f.budget == nil:
	case state.Refusal():
		f.stop(state)
	default:
		f.stop(FullWaiting)
	}
}

// retry ends the subscription, and plans the next one with backoff.
func (f *fullCopy) retry(state FullState, longest time.Duration) {
	f.failures++
	f.stop(state)
	f.plan(sleep.Backoff(f.failures, firstPause, longest))
}

var errFullEvent = fault.Newf(fault.Invalid, "the server sent an invalid update of the copy of all names; this agent tries another server")

// handle applies an event of the subscription. An error ends the session.
func (f *fullCopy) handle(session *serverSession, e Event, asOf time.Time) error {
	switch {
	case e.End == EndDenied:
		f.drop(FullToken)
		f.retry(FullToken, fullTokenRetry)
		return nil
	case e.End != "", e.Full != nil && e.Full.State == FullAgain:
		f.seq = 0
		f.retry(FullWaiting, fullRetryMax)
		return nil
	case e.Full != nil:
		f.handleProgress(session, e, asOf)
		return nil
	case !e.Subject.Kind.inFull() || !e.Subject.Valid() || f.large.parts != nil && f.large.parts.Subject != e.Subject:
		return errFullEvent
	}
	complete, err := f.large.join(e, f.budget.limit)
	if err != nil || complete == nil {
		return err
	}
	var old *value
	if n := f.names[e.Subject]; n != nil {
		old = n.value
	}
	delete(f.doubtful, e.Subject)
	f.upstream.floor.raise(complete.Position)
	f.change(e.Subject, old.next(complete, nil, asOf), false)
	f.reserve(max(f.bytes, f.expected))
	return nil
}

// change replaces or deletes a name in memory and on disk.
func (f *fullCopy) change(s Subject, now *value, scrub bool) {
	f.relayChange(s, f.content(s), now.content)
	f.set(s, now)
	if now.absent() {
		f.budget.saved.Drop(f.datacenter, s, scrub)
	} else {
		f.budget.saved.Put(now.record(f.datacenter, s, f.clock))
	}
}

// reserve reserves memory for the copy. If there is none, it gives the copy up and reports false.
func (f *fullCopy) reserve(bytes int) bool {
	if f.budget.resize(&f.reserved, bytes) {
		return true
	}
	f.drop(FullMemory)
	f.stop(FullMemory)
	pause := sleep.Jitter(fullMemoryRetry)
	if f.dropped {
		f.failures++
		pause = sleep.Backoff(f.failures, fullReturnFirst, fullReturnMax)
	}
	f.plan(pause)
	return false
}

func (f *fullCopy) handleProgress(session *serverSession, e Event, asOf time.Time) {
	p := e.Full
	if p.State.Refusal() {
		why := FullNoRelay
		if p.State == FullNames || p.State == FullPushes {
			why = p.State
		}
		f.drop(why)
		return
	}
	if len(p.Differ) > 0 {
		f.expected = min(max(0, p.Bytes), f.budget.limit+1)
		if f.proof == nil {
			f.expected += f.expected / 8 // a copy that barely fits would soon be dropped again
		}
		if !f.reserve(max(f.bytes, f.expected)) {
			return
		}
		f.doubt(p.Differ)
	}
	switch {
	case p.State == FullLoading && len(f.asks) == 0:
		f.send(Ask{Subject: fullSubject(), Seq: f.seq, More: true})
	case p.State == FullCurrent:
		for s := range f.doubtful {
			f.change(s, new(value), true) // the token may have lost the right to read it
		}
		f.proof, f.complete = newValue(e.Position, session, asOf), f.versions
		f.doubtful, f.seen, f.expected, f.failures = nil, nil, 0, 0
		f.upstream.floor.raise(e.Position)
		f.reserve(f.bytes)
		f.saveProof()
		if f.dropped {
			f.dropped = false
			f.log.Info("the full copy of a datacenter is current again", zap.String("datacenter", f.datacenter))
		}
	}
	f.setState(p.State)
}

// doubt notes the names in the given buckets. Those that the server does not send no longer exist.
func (f *fullCopy) doubt(buckets []byte) {
	var differs [fullBuckets]bool
	for _, b := range buckets {
		differs[b] = true
	}
	f.doubtful = map[Subject]struct{}{}
	for s, n := range f.names {
		if differs[n.bucket] {
			f.doubtful[s] = struct{}{}
		}
	}
}
