package view

import (
	"context"
	"maps"
	"slices"
	"sync"

	"consul.internal/internal/fault"
)

// Mirror caches the names that callers have looked up in one datacenter. It keeps them current by subscribing through a Source, and
// serves the last known answers while disconnected. Its lookup methods match those of Local.
//
// Between Open and Close, the connector opens one session at a time. The upstream field tracks these states, and a session can end
// in any of them:
//
//   - Disconnected: there is no session. A lookup gets the last known answer, from the name's entry or from the full copy.
//   - Connected: a session is active, and the mirror renews its subscriptions. Heartbeats confirm only the values received in this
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
// The full copy has its own FullState, and each name its entryState.
//
// Mirror itself has the life cycle, the lookups, the status and the change of the token. The rest is in parts, each of which lists the
// other parts that it uses. Events flow from the connector through the receiver into the entries, and on to lookups and to downstream.
// The parts below mu share that lock, because one event changes several of them together.
type Mirror struct {
	cfg  MirrorConfig // immutable; upstream.secret holds the current token
	deps MirrorDeps
	life context.Context // canceled by Close
	end  context.CancelFunc
	wg   sync.WaitGroup

	connector connector // keeps a session open
	confirm   confirmer // limits the checks of names that the index lacks

	mu         sync.Mutex // guards the fields below and all entries, unless a part says otherwise
	phase      phase
	timeouts   uint64        // MirrorStats.Timeouts
	upstream   upstream      // the state of the session
	receiver   receiver      // applies the session's events
	entries    entryTable    // the names that were looked up
	index      nameIndex     // which names exist
	zones      zoneFollower  // the list of DNS zones
	queries    queryFollower // the list of prepared queries
	full       fullCopy      // all names, for outages and first lookups
	restore    restoreWindow // how long a replaced cluster's names count
	kept       keptNames     // those names
	downstream downstream    // the sessions of the Relay
	reach      reach         // waits for a raft index
	judge      judge         // whether the datacenter is lost
	distance   distance      // the round trip to the server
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
	m := &Mirror{cfg: cfg, deps: deps}
	m.life, m.end = context.WithCancel(context.Background())
	m.assemble()
	return m, nil
}

// assemble creates the parts of m, and gives each the parts that it uses.
func (m *Mirror) assemble() {
	cfg, deps := &m.cfg, &m.deps
	m.confirm = confirmer{limit: cfg.Confirm, pause: cfg.ConfirmPause}
	m.distance = distance{wait: cfg.Wait}
	m.judge = newJudge(m.cfg, m.deps, m.entries.wakePending)
	m.upstream = newUpstream(cfg.Secret)
	m.index = nameIndex{entry: &entry{subject: Subject{Kind: KindIndex}, builtin: true}, clock: deps.Clock, staleAfter: cfg.StaleAfter}
	m.index.entry.subscribed.Store(true)
	m.reach = reach{entry: &entry{subject: probeSubject(), builtin: true}, changed: make(chan struct{})}
	m.full = newFullCopy(fullDeps{
		datacenter: cfg.Datacenter, budget: deps.Full, upstream: &m.upstream, restore: &m.restore,
		herdTime: m.connector.herdTime, onState: m.entries.followCopy, clock: deps.Clock, log: deps.Logger,
	})
	m.entries = newEntryTable(entryDeps{
		mu: &m.mu, cfg: cfg, phase: &m.phase, budget: deps.Budget, saved: deps.Saved, clock: deps.Clock, log: deps.Logger,
		upstream: &m.upstream, index: &m.index, full: &m.full, judge: &m.judge, onRefused: m.zones.keepLast,
	})
	m.zones = zoneFollower{enabled: cfg.Zones, lostToken: deps.LostToken, entries: &m.entries, full: &m.full, restore: &m.restore}
	m.queries = queryFollower{enabled: cfg.Queries, entries: &m.entries}
	m.kept = keptNames{
		mu: &m.mu, datacenter: cfg.Datacenter, zonesPending: deps.ZonesPending, log: deps.Logger,
		restore: &m.restore, entries: &m.entries, upstream: &m.upstream,
	}
	m.downstream = downstream{mu: &m.mu, cfg: cfg, upstream: &m.upstream, index: &m.index, sessions: map[*relaySession]struct{}{}}
	m.receiver = receiver{
		mu: &m.mu, cfg: cfg, deps: deps, doubts: m.connector.doubts,
		upstream: &m.upstream, entries: &m.entries, index: &m.index, zones: &m.zones, full: &m.full, restore: &m.restore, kept: &m.kept,
		downstream: &m.downstream, reach: &m.reach, judge: &m.judge, distance: &m.distance, confirm: &m.confirm,
		queries: &m.queries,
	}
	m.connector = connector{
		cfg: cfg, source: deps.Source, members: deps.Members, clock: deps.Clock, log: deps.Logger,
		handler: &m.receiver, send: m.upstream.send,
	}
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
	m.zones.subscribe()
	m.queries.subscribe()
	m.zones.hadZones = true
	m.zones.followList()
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
	relayed := slices.Collect(maps.Keys(m.downstream.sessions))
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
		if v == nil || m.entries.bySubject[r.Subject] != nil {
			continue
		}
		scrubDefinitions(m.deps.Saved, r, v)
		m.dateLoaded(v)
		m.noteLoaded(v)
		excess = append(excess, m.entries.addSaved(r.Subject, v)...)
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
	if last := m.upstream.last.Load(); last == nil || v.asOf.After(last.asOf) {
		m.upstream.last.Store(v)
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
	st := MirrorStats{
		Sessions: m.receiver.sessions, Events: m.receiver.events, Dropped: m.receiver.dropped,
		Refused: m.entries.refusedLookups, Timeouts: m.timeouts,
	}
	st.Connected, st.Relayed = m.upstream.connected(), len(m.downstream.sessions)
	st.Names, st.Pending, st.Index = len(m.entries.bySubject)-len(m.entries.byState[statePending]), len(m.entries.byState[statePending]), m.index.hashes.len()
	for _, e := range []*entry{m.zones.list.Load(), m.queries.list} {
		if e != nil && !e.removed() {
			st.Names-- // every agent subscribes to these lists
		}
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
	for _, e := range m.entries.bySubject {
		m.entries.remove(e, gone)
	}
	m.index.hashes, m.index.absent = nil, nil
	m.upstream.last.Store(nil)
	m.full.forget()
	m.index.publish()
}
