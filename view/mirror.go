package view

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// MirrorConfig sets the ACL token, intervals and limits of a Mirror.
type MirrorConfig struct {
	Datacenter  string
	Secret      string // ACL token used for all subscriptions
	CheckSecret bool   // restrict a Relay to subscribers that use Secret or are approved by MayShare
	// MayShare reports whether data read with the mirror's ACL token may be relayed to a subscriber
	// that uses a different token. Errors have the same meaning as for FilterFunc. Optional.
	MayShare func(ctx context.Context, datacenter, own, subscriber string) (bool, error)
	// Blocked returns an error if the relay's datacenter has blocked a token. It must not wait. Optional.
	Blocked    func(secret string) error
	Wait       time.Duration // how long a lookup waits for a name that is not known yet; longer if the server is far away
	Heartbeat  time.Duration // expected time between server heartbeats
	StaleAfter time.Duration // age at which an answer counts as stale
	Idle       time.Duration // how long an unused name keeps its subscription
	Pending    int           // maximum number of names awaiting their first answer
	RetryMax   time.Duration // maximum reconnect backoff; raised in large datacenters (see MirrorDeps.Members)
	Connect    time.Duration // timeout for opening a session
	// Confirm is how many lookups per second may check with a server when a name is missing from
	// the name index, in case it was just registered. Zero disables these checks.
	Confirm int
	// ConfirmPause is the minimum interval between Confirm checks of the same name.
	ConfirmPause time.Duration
	// LostAfter is how long the mirror may be stale before its datacenter counts as lost, so that failover skips it. It is 0 for
	// the local datacenter, which is never lost.
	LostAfter time.Duration
	// Relayed is set if the mirror receives a remote datacenter's names through the local servers. While no local server is
	// reachable, the mirror cannot tell whether the remote datacenter is up.
	Relayed bool
	// Zones makes the mirror subscribe to the list of DNS zones.
	Zones bool
}

// DefaultMirrorConfig returns the default settings for mirroring the local datacenter.
func DefaultMirrorConfig(datacenter string) MirrorConfig {
	return MirrorConfig{
		Datacenter: datacenter,
		Wait:       100 * time.Millisecond, // acceptable for a local DNS query
		Heartbeat:  200 * time.Millisecond, // as in DefaultFeedConfig
		StaleAfter: steer.StaleAfter,
		Idle:       10 * time.Minute, // longer than the usual time between two uses of a name
		Pending:    1024,             // enough to absorb a burst of new names
		RetryMax:   time.Second,      // recover within a second of the servers coming back
		Connect:    time.Second,      // same rationale as RetryMax
	}
}

// RemoteMirrorConfig returns the default settings for mirroring a remote datacenter.
func RemoteMirrorConfig(datacenter string) MirrorConfig {
	c := DefaultMirrorConfig(datacenter)
	c.Wait, c.LostAfter = maxWait, steer.DefaultLostAfter
	c.Confirm = 5               // enough for interactive lookups; a flood is answered from the name index
	c.Connect = 3 * time.Second // TCP and TLS take three round trips
	return c
}

type MirrorDeps struct {
	Source Source
	Budget *Budget     // shared by all mirrors of the agent
	Saved  Storage     // nil without data_dir, and on a server with -dev
	Full   *FullBudget // shared by all mirrors; nil if full_copy.memory_mb is 0, and for a client agent's mirrors of remote datacenters
	Logger *zap.Logger
	Clock  boottime.Clock // measures data ages and when a datacenter is lost; shared by all mirrors of an agent; nil means the system clock
	// Members returns the number of agents in the datacenter. It is nil on a server. The number scales the reconnect backoff. A
	// small number also disables MirrorConfig.Confirm, because a small datacenter announces new names immediately.
	Members func() int
	// Refused is called with ErrNoToken or ErrOtherToken when a server rejects the mirror's token,
	// and returns the error to report to lookups. It must not call into the mirror.
	Refused func(datacenter string, err error) error
	// Replaced is called when the servers have been replaced by a new cluster or have restored a
	// snapshot. It must not block or call into the mirror. It is nil for a remote datacenter.
	Replaced func()
	// Own is a client agent's mirror of the local datacenter, whose servers relay the remote datacenter's names. Own is nil for the
	// local mirror itself, and on a server.
	Own *Mirror
	// Verdict records whether the datacenter was lost in the agent's last run, with wall-clock times. It is zero if nothing was
	// saved.
	Verdict steer.Verdict
	// Judged is called when the datacenter is lost and when it recovers. v is the Verdict to save for the agent's next run. Judged
	// must not block or call into the mirror. It is nil for the local datacenter, and if Saved is nil.
	Judged func(datacenter string, v steer.Verdict)
	// Removed is called when a server reports that the datacenter has been removed. It must not wait for the mirror to close. It is
	// nil for the local datacenter.
	Removed func(datacenter string)
	// LostToken is set for a client agent's mirror of the local datacenter.
	LostToken LostToken
	// ZonesPending asks whether the datacenter may still have to replicate its DNS zones. It is set together with LostToken.
	ZonesPending func(context.Context) bool
}

// Mirror caches the names that callers have looked up in one datacenter. It keeps them current by subscribing through a Source, and
// serves the last known answers while disconnected. Its lookup methods match those of Local.
//
// Between Open and Close, the connector opens one session at a time. The upstream field tracks these states, and a session can end
// in any of them:
//
//   - Disconnected: there is no session. A lookup gets the last known answer, from the name's entry or from the full copy.
//   - Connected: a session is active, and the mirror resubscribes to all names. Heartbeats confirm only the values received in this
//     session, so older values keep aging.
//   - Serving: connected, and the server has answered an Ask. Only in this state do heartbeats prove to the judge and to a Relay's
//     subscribers that the datacenter is current. The full copy also waits for this state before it subscribes.
//   - Held: a relay refuses to serve names because of a DNS token. The session stays open because RPC calls take the same route,
//     but lookups behave as if disconnected. The session ends when the relay serves names again; see mirror_hold.go.
//
// Four more states outlast a session:
//
//   - Stale: nothing has confirmed a value for MirrorConfig.StaleAfter. Lookups compute this from the value's age.
//   - Lost: a remote datacenter has been stale for MirrorConfig.LostAfter, and failover skips it; see judge.
//   - Behind: the servers have a leader, but older data than the mirror has seen. Their heartbeats do not confirm the datacenter;
//     see upstream.awaited.
//   - Awaiting a restore: the servers form a new cluster. Names missing from that cluster are served as stale; see restoreWindow.
//
// The full copy has its own FullState. All parts of a Mirror share mu, because one event changes several parts together.
type Mirror struct {
	cfg  MirrorConfig // immutable; upstream.secret holds the current token
	deps MirrorDeps
	life context.Context // canceled by Close
	end  context.CancelFunc
	wg   sync.WaitGroup

	lookup    lookup
	upstream  upstream
	connector connector
	cache     cacheHints

	sweepWanted chan struct{} // requests a sweep; capacity 1
	far         atomic.Bool   // the server's round trip needs a longer wait than cfg.Wait

	last   atomic.Pointer[value] // latest confirmation from a server, or nil if there is none yet; written under mu
	zones  atomic.Pointer[entry] // entry for the list of DNS zones, or nil
	listed atomic.Pointer[value] // last known list of DNS zones, or nil; outlives the zones entry

	mu            sync.Mutex // guards the fields below, upstream and all entries
	entries       map[Subject]*entry
	pending       map[*entry]struct{} // entries awaiting their first answer
	index         nameIndex
	full          fullCopy
	reach         reach
	restore       restoreWindow
	judge         judge
	distance      distance
	unshared      time.Time // when a Relay last refused a subscriber because of the mirror's own token
	unserved      error     // why the last relay refused to serve this mirror's token; nil once a server answers
	unservedAt    time.Time
	rightsVersion uint64 // incremented by each Relay.Reauthorize call
	phase         phase
	stats         MirrorStats
	limitLog      logx.Throttle
	unservedLog   logx.Throttle
	confirm       confirmer
	relaySessions map[*relaySession]struct{} // sessions of the mirror's Relay
	eager         map[*entry]bool            // DNS zones that are pinned by keepZones
	zonesAsked    time.Time
	lastZones     sync.Map // fall-through DNS zones kept after losing the token, by apex
	hadZones      bool     // entries may contain DNS zones
}

// phase says how far a Mirror is in its life cycle.
type phase uint8

const (
	phaseNew    phase = iota // before Open; a Relay already accepts sessions
	phaseOpen                // the only phase in which lookups add names
	phaseClosed              // known names are still answered
)

// MirrorStats is a snapshot of a Mirror's state. Sessions and the fields after it are cumulative
// counters.
type MirrorStats struct {
	Connected bool
	Names     int // names that have an answer
	Pending   int // names awaiting their first answer
	Index     int // names in the name index
	Relayed   int // open sessions of the mirror's Relay
	Full      FullStats
	Sessions  uint64
	Events    uint64
	Refused   uint64 // lookups rejected because too many names were pending
	Timeouts  uint64 // lookups that timed out without an answer
	Dropped   uint64 // events discarded as invalid or outdated
}

// lookup indexes a Mirror's entries for lock-free readers.
type lookup struct {
	services table[string, entry]
	nodes    table[string, entry]
	addrs    table[netip.Addr, entry]
	others   table[Subject, entry] // endpoints and documents
}

// entry is a Mirror's state for one subject. Fields used by lock-free readers are atomic.
type entry struct {
	mirror     *Mirror
	subject    Subject
	value      atomic.Pointer[value] // nil before the first answer
	subscribed atomic.Bool           // subscribed now, or will be once a session is open
	renewed    atomic.Int64          // when the subscription began, in Unix nanoseconds
	used       atomic.Int64          // last lookup, in Unix seconds

	builtin  bool          // entry for the name index or the WaitIndex probe; needs no subscription slot
	reserved bool          // holds a subscription slot in the budget; if false, unsubscribes after the first answer
	removed  bool          // no longer in the mirror
	charged  bool          // counts against the budget's name and byte limits, and is saved to disk
	noWait   bool          // the datacenter is lost, and the relay has not yet reported whether it has the name
	queued   bool          // in the outbox
	stop     bool          // the server still has a subscription that must be ended
	seq      uint64        // sequence number of the entry's Ask in this session; 0 if none was sent
	floor    Position      // minimum position for a new name's first answer: upstream.floor when the Ask was sent
	waiters  int           // number of lookups waiting for an answer
	pins     int           // number of holders keeping the subscription alive, even if the name does not exist
	since    time.Time     // time of the first lookup
	asked    time.Time     // when the Ask was sent, if its reply measures the round trip
	changed  chan struct{} // closed by the next event; nil if nothing waits for it
	failed   error         // error returned to waiting lookups once the entry is removed
	// actual is the version to which the server's next changes apply. It is set while lookups get a different value, which comes
	// from a former cluster or from the full copy.
	actual *value
	parts  *Event   // received parts of a large event
	weight int      // estimated size of parts in bytes
	summed *Service // the last argument of sumOf
	sum    uint64   // cached fingerprint of summed

	relayed map[*relaySubscription]struct{} // downstream subscriptions served through the Relay
}

// NewMirror returns an empty Mirror. Call Open to connect it.
func NewMirror(cfg MirrorConfig, deps MirrorDeps) (*Mirror, error) {
	shortest := min(cfg.Wait, cfg.Heartbeat, cfg.StaleAfter, cfg.Idle, cfg.RetryMax, cfg.Connect)
	if cfg.Datacenter == "" || shortest <= 0 || cfg.Pending <= 0 {
		return nil, fault.Newf(fault.Invalid, "bug: view.Mirror needs a datacenter and positive limits: %+v", cfg)
	}
	if deps.Source == nil || deps.Budget == nil || deps.Logger == nil {
		return nil, fault.Newf(fault.Invalid, "bug: view.Mirror needs a source, a budget and a logger")
	}
	if deps.Saved == nil {
		deps.Saved = noStorage{}
	}
	m := &Mirror{
		cfg: cfg, deps: deps, sweepWanted: make(chan struct{}, 1),
		entries: map[Subject]*entry{}, pending: map[*entry]struct{}{}, relaySessions: map[*relaySession]struct{}{},
	}
	m.confirm.limit, m.confirm.pause = cfg.Confirm, cfg.ConfirmPause
	m.judge = newJudge(cfg, deps, m.wakePending)
	m.cache.mentioned = newNameSet()
	m.upstream = newUpstream(cfg.Secret)
	m.connector = connector{
		cfg: &m.cfg, source: deps.Source, members: deps.Members, clock: deps.Clock, log: deps.Logger,
		handler: m, send: m.upstream.send,
	}
	m.life, m.end = context.WithCancel(context.Background())
	m.index.entry = &entry{mirror: m, subject: Subject{Kind: KindIndex}, builtin: true}
	m.index.entry.subscribed.Store(true)
	m.reach = reach{entry: &entry{mirror: m, subject: probeSubject(), builtin: true}, changed: make(chan struct{})}
	m.full = newFullCopy(fullDeps{
		datacenter: cfg.Datacenter, budget: deps.Full, upstream: &m.upstream, restore: &m.restore,
		herdTime: m.connector.herdTime, clock: deps.Clock, log: deps.Logger,
	})
	return m, nil
}

// Open loads the saved names and starts connecting to a server in the background.
func (m *Mirror) Open(context.Context) error {
	m.mu.Lock()
	if m.phase != phaseNew {
		m.mu.Unlock()
		return fault.Newf(fault.Invalid, "bug: the view.Mirror of datacenter %s is already open", m.cfg.Datacenter)
	}
	m.phase = phaseOpen
	m.judge.open(m.deps.Verdict)
	excess := m.load()
	m.restore.loaded = m.upstream.floor
	m.restore.noteAccepted(m.upstream.floor.Cluster)
	m.subscribeZones()
	m.hadZones = true
	m.keepZones()
	m.mu.Unlock()
	forget(excess)
	m.wg.Go(func() { m.connector.run(m.life) })
	m.wg.Go(m.sweep)
	if m.deps.Full != nil {
		m.wg.Go(func() { m.full.run(m.life, &m.mu) })
	}
	return nil
}

// Close ends the session and unblocks waiting lookups. Cached names can still be looked up.
func (m *Mirror) Close() error {
	m.mu.Lock()
	if m.phase == phaseOpen {
		m.phase = phaseClosed
	}
	relayed := slices.Collect(maps.Keys(m.relaySessions))
	m.mu.Unlock()
	m.end()
	for _, s := range relayed {
		_ = s.Close() // never fails
	}
	m.wg.Wait()
	return nil
}

// load adds the saved names as stale entries and returns any entries that exceed the budget.
func (m *Mirror) load() (excess []*entry) {
	for _, r := range m.deps.Saved.Load(m.cfg.Datacenter) {
		v := r.value()
		if v == nil || m.entries[r.Subject] != nil {
			continue
		}
		scrubDefinitions(m.deps.Saved, r, v)
		m.dateLoaded(v)
		e := m.add(r.Subject)
		delete(m.pending, e)
		e.used.Store(m.deps.Clock.Wall(v.asOf).Unix())
		e.value.Store(v)
		m.cache.mentioned.add(r.Subject.hash())
		e.charged = true
		m.lookup.set(e, true)
		m.noteLoaded(v)
		excess = append(excess, m.deps.Budget.charge(e, v.weight())...)
	}
	if m.deps.Full != nil {
		if complete := m.full.load(m.dateLoaded); complete != nil {
			m.noteLoaded(complete)
		}
	}
	return excess
}

// dateLoaded converts the timestamp of a value loaded from disk from wall-clock time to MirrorDeps.Clock. A recent value is
// backdated so that it counts as stale, because no server has confirmed it since the agent started.
func (m *Mirror) dateLoaded(v *value) {
	v.learned, v.asOf = v.asOf, m.deps.Clock.FromWall(v.asOf)
	if latest := m.deps.Clock.Now().Add(-2 * m.cfg.StaleAfter); v.asOf.After(latest) {
		v.asOf = latest
	}
}

// noteLoaded records the position and the age of a saved value.
func (m *Mirror) noteLoaded(v *value) {
	if last := m.last.Load(); last == nil || v.asOf.After(last.asOf) {
		m.last.Store(v)
		if v.position.Cluster != m.upstream.floor.Cluster {
			m.upstream.floor = v.position
		}
	}
	if v.position.Cluster == m.upstream.floor.Cluster {
		m.upstream.floor.raise(v.position)
	}
}

// Service looks up a service, subscribing to it if necessary. An empty datacenter means the
// mirrored one.
func (m *Mirror) Service(ctx context.Context, datacenter, name string) (*Service, State, error) {
	if err := m.own(datacenter); err != nil {
		return nil, State{}, err
	}
	name = catalog.Fold(name)
	now := time.Now()
	v := m.lookup.services.load(name).answer(now)
	if v == nil {
		var err error
		if v, err = m.query(ctx, Subject{KindService, name}); err != nil {
			return nil, m.judged(m.freshness(), nil), err
		}
		now = time.Now()
	}
	return v.service, m.judged(m.stateAt(v, now), v), nil
}

// Node looks up a node, subscribing to it if necessary. An empty datacenter means the mirrored
// one.
func (m *Mirror) Node(ctx context.Context, datacenter, name string) (*Node, State, error) {
	if err := m.own(datacenter); err != nil {
		return nil, State{}, err
	}
	name = catalog.Fold(name)
	now := time.Now()
	v := m.lookup.nodes.load(name).answer(now)
	if v == nil {
		var err error
		if v, err = m.query(ctx, Subject{KindNode, name}); err != nil {
			return nil, m.freshness(), err
		}
		now = time.Now()
	}
	return v.node, m.stateAt(v, now), nil
}

// Address returns the nodes and instances that use the given IP address.
func (m *Mirror) Address(ctx context.Context, datacenter string, a netip.Addr) (*Address, State, error) {
	if err := m.own(datacenter); err != nil {
		return nil, State{}, err
	}
	a = a.Unmap().WithZone("")
	now := time.Now()
	v := m.lookup.addrs.load(a).answer(now)
	if v == nil {
		var err error
		if v, err = m.query(ctx, AddressSubject(a)); err != nil {
			return nil, m.freshness(), err
		}
		now = time.Now()
	}
	return v.address, m.stateAt(v, now), nil
}

// find looks up endpoints or a document, subscribing if necessary.
func (m *Mirror) find(ctx context.Context, datacenter string, s Subject) (content, State, error) {
	if err := m.own(datacenter); err != nil {
		return content{}, State{}, err
	}
	v := m.lookup.others.load(s).answer(time.Now())
	if v == nil {
		var err error
		if v, err = m.query(ctx, s); err != nil {
			return content{}, m.judged(m.freshness(), nil), err
		}
	}
	return v.content, m.judged(m.stateAt(v, time.Now()), v), nil
}

// State returns how up to date the datacenter's answers are. The error is ErrNotReady
// before the first contact with a server.
func (m *Mirror) State(_ context.Context, datacenter string) (State, error) {
	if err := m.own(datacenter); err != nil {
		return State{}, err
	}
	st := m.freshness()
	if st == (State{Stale: true}) {
		return m.judged(st, nil), ErrNotReady
	}
	return m.judged(st, nil), nil
}

// freshness returns the State as of the latest confirmation from a server. If there has been
// none, only Stale is set.
func (m *Mirror) freshness() State { return m.freshnessAt(m.deps.Clock.Now()) }

// freshnessAt is like freshness, but takes the time, which must come from MirrorDeps.Clock.
func (m *Mirror) freshnessAt(now time.Time) State {
	if session := m.upstream.session.Load(); session != nil && session.beat.Load() != nil {
		h := value{session: session}
		return h.state(now, m.cfg.StaleAfter)
	}
	last := m.last.Load()
	if last == nil {
		return State{Stale: true}
	}
	return last.state(now, m.cfg.StaleAfter)
}

func (m *Mirror) own(datacenter string) error {
	if datacenter == "" || datacenter == m.cfg.Datacenter || catalog.EqualFold(datacenter, m.cfg.Datacenter) {
		return nil
	}
	return fault.Newf(fault.NotFound, "no datacenter %q is known here: \"consul catalog datacenters\" lists the known ones", datacenter)
}

// answer returns e's value and marks e as used. It returns nil if e is nil or not subscribed. It also returns nil if the value is
// only a last known answer that a new subscription is about to replace.
func (e *entry) answer(now time.Time) *value {
	if e == nil || !e.subscribed.Load() {
		return nil
	}
	v := e.value.Load()
	if v == nil || (v.session == nil && now.UnixNano()-e.renewed.Load() < int64(maxWait)) {
		return nil
	}
	e.touch(now)
	return v
}

// touch records that the entry is in use. It stores the time only once per second,
// because each store slows down readers on other CPUs.
func (e *entry) touch(now time.Time) {
	if s := now.Unix(); e.used.Load() != s {
		e.used.Store(s)
	}
}

// idleSince reports whether e has an answer that nobody holds, waits for, or has used since limit, in Unix seconds. The caller holds
// the mirror's mu.
func (e *entry) idleSince(limit int64) bool {
	inUse := e.waiters != 0 || e.pins != 0
	return !inUse && e.value.Load() != nil && e.used.Load() < limit
}

// stateAt reports how fresh v is, given the result of time.Now.
func (m *Mirror) stateAt(v *value, now time.Time) State {
	return v.state(m.deps.Clock.At(now), m.cfg.StaleAfter)
}

// Stats returns a snapshot of the mirror's connection state, sizes and counters.
func (m *Mirror) Stats() MirrorStats {
	m.mu.Lock()
	defer m.mu.Unlock()
	st := m.stats
	st.Connected, st.Relayed = m.upstream.connected(), len(m.relaySessions)
	st.Names, st.Pending, st.Index = len(m.entries)-len(m.pending), len(m.pending), m.index.hashes.len()
	if e := m.zones.Load(); e != nil && !e.removed {
		st.Names-- // exclude the list of DNS zones, to which every agent subscribes
	}
	st.Full = FullStats{m.full.state, m.full.proof != nil, len(m.full.names), m.full.bytes}
	return st
}

// MissingError says which name has no answer, and why. It matches ErrNotReady under errors.Is.
type MissingError struct {
	Subject    Subject
	Datacenter string
	Why        string
	Listed     bool // the last known name index has the name
}

func (e *MissingError) Error() string {
	return fmt.Sprintf("%s of datacenter %s is not in this agent's memory, and %s", e.Subject, e.Datacenter, e.Why)
}

func (e *MissingError) Unwrap() error { return ErrNotReady }

// errUnknown returns a MissingError. The caller holds m.mu.
func (m *Mirror) errUnknown(s Subject, why string) error {
	return m.noteAbsence(s, &MissingError{s, m.cfg.Datacenter, why, m.index.hashes.has(s.hash()) || m.full.names[s] != nil})
}
