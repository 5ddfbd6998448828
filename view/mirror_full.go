package view

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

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

// fullCopy is a mirror's copy of all names; see full.go. Lookups use it only when no server answers them; see
// mirror_recall.go. The mirror's mu guards it.
type fullCopy struct {
	state    FullState
	names    map[Subject]*fullName
	sums     [fullBuckets]uint64
	proof    *value // says when the copy was last complete, or is nil; it has a session while the state is FullCurrent
	whole    uint64 // versions at proof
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
	// fullTurn is how long a mirror that is loading makes others wait.
	fullTurn = 10 * time.Second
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

// loadFull reads the saved copy. It is complete only if the versions of its names add up to the saved sum. The caller holds m.mu.
func (m *Mirror) loadFull() {
	f := &m.full
	var proof *Record
	for _, r := range m.deps.Full.saved.Load(m.cfg.Datacenter) {
		if r.Subject.Kind == KindFull {
			proof = &r
		} else if v := r.value(); v != nil && r.Subject.Kind.inFull() {
			scrubDefinitions(m.deps.Full.saved, r, v)
			m.dateLoaded(v)
			f.set(r.Subject, v)
		}
	}
	if proof != nil && proof.Changed == f.versions {
		f.proof, f.whole = newValue(proof.Position, nil, proof.Learned), proof.Changed
		m.dateLoaded(f.proof)
		m.noteLoaded(f.proof)
	}
	if !m.deps.Full.resize(&f.reserved, f.bytes) {
		m.dropFull(FullMemory)
	}
}

// saveProof saves when the copy was complete.
func (m *Mirror) saveProof() {
	if f := &m.full; f.proof != nil {
		m.deps.Full.saved.Put(Record{
			Datacenter: m.cfg.Datacenter, Subject: fullSubject(), Position: f.proof.resume(), Changed: f.whole,
			Learned: m.deps.Clock.Wall(f.proof.confirmed()),
		})
	}
}

// keepFull subscribes to the full copy whenever that is due, until Close.
func (m *Mirror) keepFull() {
	f := &m.full
	for {
		m.mu.Lock()
		var due <-chan time.Time
		if !f.due.IsZero() {
			due = time.After(time.Until(f.due))
		}
		m.mu.Unlock()
		select {
		case <-m.life.Done():
			return
		case <-f.wake:
		case <-due:
			m.loadInTurn()
		}
	}
}

// loadInTurn subscribes when few other mirrors are loading, and returns when the next one may.
func (m *Mirror) loadInTurn() {
	select {
	case m.deps.Full.loading <- struct{}{}:
		defer func() { <-m.deps.Full.loading }()
	case <-m.life.Done():
		return
	}
	over := time.After(fullTurn)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.askFull()
	for waits := true; waits && m.full.state == FullLoading; {
		m.mu.Unlock()
		select {
		case <-m.full.wake:
		case <-over:
			waits = false
		case <-m.life.Done():
			waits = false
		}
		m.mu.Lock()
	}
}

// planFull schedules a subscription after the given pause, if the session serves names. The more agents there are, the longer
// they wait. The caller holds m.mu, as in all functions below.
func (m *Mirror) planFull(pause time.Duration) {
	f := &m.full
	if m.deps.Full == nil || !m.upstream.serving() {
		return
	}
	f.due = time.Now().Add(pause + rand.N(fullSpread*m.connector.herdTime()+1))
	if f.former.Load() {
		f.due = later(f.due, m.restore.until)
	}
	signal(f.wake)
}

// noteFullHistory keeps the copy of a former cluster for as long as the mirror keeps its other names.
func (m *Mirror) noteFullHistory() {
	f := &m.full
	former := f.proof != nil && f.proof.position.Cluster != m.restore.position.Cluster
	if f.former.Swap(former) || former {
		m.stopFull(FullWaiting)
		m.planFull(0)
	}
}

// askFull subscribes, if that is still due.
func (m *Mirror) askFull() {
	f, session := &m.full, m.upstream.session.Load()
	if f.due.IsZero() || time.Now().Before(f.due) {
		return
	}
	f.due = time.Time{}
	f.former.Store(false)
	if !session.full {
		m.dropFull(FullOldServer) // nobody would tell it of changes and of lost rights
		return
	}
	f.seq = m.upstream.nextSeq()
	a := Ask{Subject: fullSubject(), From: m.upstream.floor, Whole: true, Secret: m.upstream.secret, Seq: f.seq, Server: m.deps.Full.server}
	if len(f.names) > 0 {
		a.Sums = slices.Clone(f.sums[:])
	}
	m.sendFull(a)
	m.setFullState(FullLoading)
}

func (m *Mirror) sendFull(a Ask) {
	m.full.asks = append(m.full.asks, a)
	signal(m.upstream.send)
}

// nextAsk returns an Ask that waits to be sent.
func (f *fullCopy) nextAsk() (a Ask, ok bool) {
	if len(f.asks) == 0 {
		return a, false
	}
	a, f.asks = f.asks[0], f.asks[1:]
	return a, true
}

// setFullState sets the state. Heartbeats confirm the copy only while it is FullCurrent.
func (m *Mirror) setFullState(state FullState) {
	f := &m.full
	if state != FullCurrent && f.proof != nil && f.proof.session != nil {
		f.proof = f.proof.lastKnown()
		m.saveProof()
	}
	if state != f.state {
		f.state = state
		signal(f.wake)
	}
	m.relayFullState()
}

// stopFull ends the subscription, and keeps the copy.
func (m *Mirror) stopFull(state FullState) {
	f := &m.full
	f.asks = nil
	if f.seq != 0 && m.upstream.connected() {
		m.sendFull(Ask{Subject: fullSubject(), Stop: true})
	}
	f.seq, f.due, f.doubtful, f.large.parts, f.expected = 0, time.Time{}, nil, nil, 0
	m.deps.Full.resize(&f.reserved, min(f.reserved, f.bytes))
	m.setFullState(state)
}

// dropFull deletes the copy from memory and disk.
func (m *Mirror) dropFull(why FullState) {
	f := &m.full
	if why.Refusal() && len(f.names) > 0 && !f.dropped {
		f.dropped = true
		m.deps.Logger.Warn("the full copy of a datacenter is dropped, so names that are not in use will not be answered during an outage; "+
			"\"consul doctor\" names the remedy", zap.String("datacenter", m.cfg.Datacenter), zap.String("reason", string(why)))
	}
	for s := range f.names {
		m.deps.Full.saved.Drop(m.cfg.Datacenter, s, false)
	}
	if len(f.names) > 0 || f.proof != nil {
		m.deps.Full.saved.Drop(m.cfg.Datacenter, fullSubject(), true)
	}
	f.names, f.sums, f.proof, f.derived, f.doubtful = map[Subject]*fullName{}, [fullBuckets]uint64{}, nil, nil, nil
	f.seen, f.versions, f.dotted, f.bytes, f.expected = nil, 0, 0, 0, 0
	f.former.Store(false)
	m.deps.Full.resize(&f.reserved, 0)
	m.setFullState(why)
}

// forgetFull ends the subscription and deletes the copy, after the token has changed or the datacenter was removed.
func (m *Mirror) forgetFull() {
	if m.deps.Full != nil {
		m.stopFull(FullToken) // the subscribers of a Relay drop their copies too
		m.dropFull(FullWaiting)
		m.full.failures = 0
	}
}

// detachFull keeps the copy as it is when a session has ended.
func (m *Mirror) detachFull() {
	switch state := m.full.state; {
	case m.deps.Full == nil:
	case state.Refusal():
		m.stopFull(state)
	default:
		m.stopFull(FullWaiting)
	}
}

// retryFull ends the subscription, and plans the next one with backoff.
func (m *Mirror) retryFull(state FullState, longest time.Duration) {
	m.full.failures++
	m.stopFull(state)
	m.planFull(sleep.Backoff(m.full.failures, firstPause, longest))
}

var errFullEvent = fault.Newf(fault.Invalid, "the server sent an invalid update of the copy of all names; this agent tries another server")

// handleFull applies an event of the subscription. An error ends the session.
func (m *Mirror) handleFull(session *serverSession, e Event, asOf time.Time) error {
	f := &m.full
	switch {
	case e.End == EndDenied:
		m.dropFull(FullToken)
		m.retryFull(FullToken, fullTokenRetry)
		return nil
	case e.End != "", e.Full != nil && e.Full.State == FullAgain:
		f.seq = 0
		m.retryFull(FullWaiting, fullRetryMax)
		return nil
	case e.Full != nil:
		m.handleProgress(session, e, asOf)
		return nil
	case !e.Subject.Kind.inFull() || !e.Subject.Valid() || f.large.parts != nil && f.large.parts.Subject != e.Subject:
		return errFullEvent
	}
	whole, err := f.large.join(e, m.deps.Full.limit)
	if err != nil || whole == nil {
		return err
	}
	var old *value
	if n := f.names[e.Subject]; n != nil {
		old = n.value
	}
	delete(f.doubtful, e.Subject)
	m.upstream.floor.raise(whole.Position)
	m.changeFull(e.Subject, old.next(whole, nil, asOf), false)
	m.reserveFull(max(f.bytes, f.expected))
	return nil
}

// changeFull replaces or deletes a name in memory and on disk.
func (m *Mirror) changeFull(s Subject, now *value, scrub bool) {
	m.relayFullChange(s, m.full.content(s), now.content)
	m.full.set(s, now)
	if now.absent() {
		m.deps.Full.saved.Drop(m.cfg.Datacenter, s, scrub)
	} else {
		m.deps.Full.saved.Put(m.record(now, s))
	}
}

// reserveFull reserves memory for the copy. If there is none, it gives the copy up and reports false.
func (m *Mirror) reserveFull(bytes int) bool {
	if m.deps.Full.resize(&m.full.reserved, bytes) {
		return true
	}
	m.dropFull(FullMemory)
	m.stopFull(FullMemory)
	pause := sleep.Jitter(fullMemoryRetry)
	if m.full.dropped {
		m.full.failures++
		pause = sleep.Backoff(m.full.failures, fullReturnFirst, fullReturnMax)
	}
	m.planFull(pause)
	return false
}

func (m *Mirror) handleProgress(session *serverSession, e Event, asOf time.Time) {
	f, p := &m.full, e.Full
	if p.State.Refusal() {
		why := FullNoRelay
		if p.State == FullNames || p.State == FullPushes {
			why = p.State
		}
		m.dropFull(why)
		return
	}
	if len(p.Differ) > 0 {
		f.expected = min(max(0, p.Bytes), m.deps.Full.limit+1)
		if f.proof == nil {
			f.expected += f.expected / 8 // a copy that barely fits would soon be dropped again
		}
		if !m.reserveFull(max(f.bytes, f.expected)) {
			return
		}
		f.doubt(p.Differ)
	}
	switch {
	case p.State == FullLoading && len(f.asks) == 0:
		m.sendFull(Ask{Subject: fullSubject(), Seq: f.seq, More: true})
	case p.State == FullCurrent:
		for s := range f.doubtful {
			m.changeFull(s, new(value), true) // the token may have lost the right to read it
		}
		f.proof, f.whole = newValue(e.Position, session, asOf), f.versions
		f.doubtful, f.seen, f.expected, f.failures = nil, nil, 0, 0
		m.upstream.floor.raise(e.Position)
		m.reserveFull(f.bytes)
		m.saveProof()
		if f.dropped {
			f.dropped = false
			m.deps.Logger.Info("the full copy of a datacenter is current again", zap.String("datacenter", m.cfg.Datacenter))
		}
	}
	m.setFullState(p.State)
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
