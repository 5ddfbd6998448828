package view

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
)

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

// Forget removes all names from memory and disk. Call it when the datacenter no longer exists.
func (m *Mirror) Forget() {
	m.mu.Lock()
	defer m.mu.Unlock()
	gone := fault.Newf(fault.NotFound,
		"datacenter %q no longer exists: \"consul catalog datacenters\" lists the known ones", m.cfg.Datacenter)
	for _, e := range m.entries {
		m.remove(e, gone)
	}
	m.index.hashes, m.index.absent = nil, nil
	m.last.Store(nil)
	m.full.forget()
	m.publishAbsence()
}
