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
	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
)

// FullBudget limits the memory for the full copies of all of an agent's mirrors. It is separate from Budget, so that unused names
// never displace names in use.
type FullBudget struct {
	limit   int
	server  bool
	saved   Storage
	loading chan struct{} // semaphore that limits how many mirrors load their copy at once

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

// resize changes the memory reservation *reserved to the given number of bytes. It reports false if the new size exceeds the
// budget.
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

// fullCopy is a mirror's copy of all names in its datacenter; session_full.go describes the protocol. Lookups use the copy when
// no server answers (mirror_recall.go), and until a remote server answers (mirror_provisional.go).
// The caller of each method holds the mirror's mu, unless the method says otherwise.
type fullCopy struct {
	fullDeps

	state FullState
	names map[Subject]*fullName
	sums  [fullBuckets]uint64
	// proof holds the position and time at which the copy was last complete, or is nil. proof.session is set while the state is
	// FullCurrent.
	proof     *value
	complete  uint64 // value of versions when proof was set
	versions  uint64 // sum of the stamps of all names
	proven    bool   // the copy has been current since the server last stopped sending it
	derived   *derivedNames
	seen      map[Subject]Position // newest position that lookups saw, by name; the copy must not return older data
	dotted    int                  // number of nodes with a dot in their name
	bytes     int
	expected  int         // size in bytes that the server announced; 0 once the copy is current
	reserved  int         // bytes reserved in the FullBudget
	former    atomic.Bool // the copy comes from a replaced cluster, and is kept until the new cluster has restored the data
	relayed   map[*relaySubscription]struct{}
	listeners listeners
	dropped   bool // the copy was deleted after a refusal, and has not been current since

	seq      uint64 // Ask.Seq of the subscription in this session, or 0
	asks     []Ask  // not sent yet
	large    entry  // collects the parts of a large event
	doubtful map[Subject]struct{}
	due      time.Time     // when to subscribe; zero for never
	failures int           // subscriptions that have ended since the copy was current
	wake     chan struct{} // signals that the due or state field changed; capacity 1
}

type fullDeps struct {
	datacenter string
	budget     *FullBudget // nil if the agent keeps no full copies
	upstream   *upstream
	restore    *restoreWindow       // read-only
	herdTime   func() time.Duration // returns the period over which agents spread their reconnects
	onState    func()               // called when the state is set, also after each chunk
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
	// fullSpread staggers full-copy subscriptions: a datacenter's agents spread them over fullSpread times connector.herdTime.
	fullSpread = 10
	// fullRetryMax is the longest backoff after a server has ended the subscription.
	fullRetryMax = 30 * time.Second
	// fullTokenRetry is the longest backoff while the token is refused.
	fullTokenRetry = 5 * time.Minute
	// fullMemoryRetry is how often a mirror rechecks whether a full copy that was too large fits into the memory budget.
	fullMemoryRetry = time.Hour
	// fullReturnFirst and fullReturnMax bound the backoff for reloading a full copy that outgrew the memory budget. Such growth is
	// often temporary.
	fullReturnFirst = 5 * time.Second
	fullReturnMax   = 10 * time.Minute
	// fullSlotTime is the longest time that a mirror occupies a slot of FullBudget.loading, for which other mirrors may be waiting.
	fullSlotTime = 10 * time.Second
)

func (f *fullCopy) content(s Subject) content {
	if n := f.names[s]; n != nil {
		return n.content
	}
	return content{}
}

// stamp returns the name's share of fullCopy.versions. Unlike the digest, it depends neither on how the content is saved nor on the
// output of checks.
func (n *fullName) stamp(s Subject) uint64 { return s.hash() * (2*n.version + 1) }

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
		f.versions -= old.stamp(s)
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
	f.versions += n.stamp(s)
}

// load reads the full copy from disk, and returns the position and time at which the copy was complete. It returns nil if the
// loaded names do not match the saved checksum (fullCopy.versions). A copy that exceeds the memory budget is dropped, which does
// not affect the result.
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

// saveProof persists the position and time at which the full copy was last complete.
func (f *fullCopy) saveProof() {
	if f.proof != nil {
		f.budget.saved.Put(Record{
			Datacenter: f.datacenter, Subject: fullSubject(), Position: f.proof.resume(), Changed: f.complete,
			Learned: f.clock.Wall(f.proof.confirmed()),
		})
	}
}

// run subscribes to the full copy each time f.due is reached, until ctx is done. mu is the mirror's mutex, which run locks as
// needed.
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

// subscribeInSlot waits for a free loading slot and then subscribes. It releases the slot and returns when loading ends, or after
// fullSlotTime. It locks mu.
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

// plan schedules the full-copy subscription after pause, plus a jitter that grows with the number of agents. It does nothing until
// the session's server has answered an Ask.
func (f *fullCopy) plan(pause time.Duration) {
	if f.budget == nil || !f.upstream.serving() {
		return
	}
	f.due = time.Now().Add(pause + rand.N(fullSpread*f.herdTime()+1))
	if f.former.Load() {
		f.due = later(f.due, f.restore.until)
	}
	notify.Signal(f.wake)
}

// noteHistory handles a change of the servers' cluster or epoch. A full copy from a former cluster is kept until the restoreWindow
// closes, like the mirror's other names.
func (f *fullCopy) noteHistory() {
	former := f.proof != nil && f.proof.position.Cluster != f.restore.position.Cluster
	if f.former.Swap(former) || former {
		f.stop(FullWaiting)
		f.plan(0)
	}
}

// subscribe requests the full copy from the server, if f.due has been reached.
func (f *fullCopy) subscribe() {
	if f.due.IsZero() || time.Now().Before(f.due) {
		return
	}
	f.due = time.Time{}
	f.former.Store(false)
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
	notify.Signal(f.upstream.send)
}

// nextAsk returns the next queued Ask.
func (f *fullCopy) nextAsk() (a Ask, ok bool) {
	if len(f.asks) == 0 {
		return a, false
	}
	a, f.asks = f.asks[0], f.asks[1:]
	return a, true
}

// setState changes the full copy's state and notifies relay subscribers. Heartbeats confirm the copy only in the state FullCurrent.
func (f *fullCopy) setState(state FullState) {
	if state != FullCurrent && f.proof != nil && f.proof.session != nil {
		f.proof = f.proof.lastKnown()
	}
	if f.proven && state != FullCurrent && state != FullLoading {
		f.proven = false
		f.saveProof()
	}
	if state != f.state {
		f.state = state
		notify.Signal(f.wake)
	}
	f.relayState()
	f.onState()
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

// detach handles the end of a session: it stops the subscription but keeps the full copy.
func (f *fullCopy) detach() {
	switch state := f.state; {
	case f.budget == nil:
	case state.Refusal():
		f.stop(state)
	default:
		f.stop(FullWaiting)
	}
}

// retry ends the subscription and schedules a new attempt with backoff.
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
	case !e.Subject.Kind.inFull() || !e.Subject.Valid() || (f.large.parts != nil && f.large.parts.Subject != e.Subject):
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
	f.listeners.notify(s.Kind, s.Name)
	if now.absent() {
		f.budget.saved.Drop(f.datacenter, s, scrub)
	} else {
		f.budget.saved.Put(now.record(f.datacenter, s, f.clock))
	}
}

// reserve reserves memory for the full copy. If the budget is exceeded, it drops the copy, schedules a retry and reports false.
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
		outdated := !f.proven || f.complete != f.versions || !f.proof.position.sameLife(e.Position) // output alone saves no proof
		f.proof, f.complete, f.proven = newValue(e.Position, session, asOf), f.versions, true
		f.doubtful, f.seen, f.expected, f.failures = nil, nil, 0, 0
		f.upstream.floor.raise(e.Position)
		f.reserve(f.bytes)
		if outdated {
			f.saveProof()
		}
		if f.dropped {
			f.dropped = false
			f.log.Info("the full copy of a datacenter is current again", zap.String("datacenter", f.datacenter))
		}
	}
	f.setState(p.State)
}

// doubt marks the names in the given buckets as doubtful. A doubtful name that the server does not resend no longer exists.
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
