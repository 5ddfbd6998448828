package view

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/catalog"
	"consul.internal/internal/fault"
)

// MirrorConfig has the token, intervals and limits of a Mirror.
type MirrorConfig struct {
	Datacenter  string
	Secret      string // the ACL token of all subscriptions
	CheckSecret bool   // a Relay serves only subscribers with the same token, or by MayShare
	// MayShare reports whether names that were read with the token own may be relayed to a
	// subscriber with another one. Its errors are those of a FilterFunc. Optional.
	MayShare   func(ctx context.Context, datacenter, own, subscriber string) (bool, error)
	Wait       time.Duration // how long a lookup waits for a name that is not known yet
	Heartbeat  time.Duration // interval of the servers' heartbeats
	StaleAfter time.Duration // age at which an answer counts as stale
	Idle       time.Duration // how long an unused name keeps its subscription
	Pending    int           // maximum number of names that wait for their first answer
	RetryMax   time.Duration // maximum pause between two sessions, unless there are many Members
	Connect    time.Duration // timeout for opening a session
	// Confirm is the number of lookups per second that ask a server although the name
	// index lacks the name, which may be new. 0 disables them.
	Confirm int
	// ConfirmPause is the minimum time between two such lookups of the same name.
	ConfirmPause time.Duration
}

// DefaultMirrorConfig returns the values for an agent's own datacenter.
func DefaultMirrorConfig(datacenter string) MirrorConfig {
	return MirrorConfig{
		Datacenter: datacenter,
		Wait:       100 * time.Millisecond, // acceptable for a local DNS query
		Heartbeat:  200 * time.Millisecond, // as in DefaultFeedConfig
		StaleAfter: 2 * time.Second,        // longer than an election
		Idle:       10 * time.Minute,       // longer than the usual time between two uses of a name
		Pending:    1024,                   // more than a burst of new names
		RetryMax:   time.Second,            // names are up to date a second after the servers are back
		Connect:    time.Second,            // as RetryMax
	}
}

// RemoteMirrorConfig returns the values for a remote datacenter.
func RemoteMirrorConfig(datacenter string) MirrorConfig {
	c := DefaultMirrorConfig(datacenter)
	c.Wait = 450 * time.Millisecond // a query for a remote datacenter may take 500 ms; the rest is for a busy machine
	c.Confirm = 5                   // enough for lookups by people; a flood of names is answered from the index
	c.Connect = 3 * time.Second     // TCP and TLS take three round trips
	return c
}

// MirrorDeps are the dependencies of a Mirror.
type MirrorDeps struct {
	Source Source
	Budget *Budget // shared by all mirrors of the agent
	Saved  Storage // optional; nil saves nothing
	Logger *zap.Logger
	// Members returns the number of agents in the datacenter. If there are few, they
	// hear of new names at once, and Confirm has no effect. Optional.
	Members func() int
	// Refused is called with ErrNoToken or ErrOtherToken when a server rejects the
	// mirror's token. It returns the error that callers get. It must not call the
	// mirror. Without it, callers get err.
	Refused func(datacenter string, err error) error
	// Replaced is called when the servers are a new cluster, or have restored a
	// snapshot. It must not block or call the mirror. Optional.
	Replaced func()
}

// Mirror has the names of one datacenter that callers have looked up. It subscribes to
// them through a Source, and returns the last known answers while there is no session.
// It has the same methods for lookups as Local.
type Mirror struct {
	cfg  MirrorConfig
	deps MirrorDeps
	life context.Context // ends with Close
	end  context.CancelFunc
	wg   sync.WaitGroup

	lookup lookup
	conn   connector
	cache  cacheHints

	sweepWanted chan struct{} // has room for one

	mu            sync.Mutex // guards the fields below and all entries
	entries       map[Subject]*entry
	pending       map[*entry]struct{} // entries without a first answer
	index         nameIndex
	reach         reach
	history       history
	floor         Token  // highest position of any server; a server that is behind it must not answer for a new name
	last          *value // latest confirmation by a server; nil before the first
	rightsVersion uint64 // number of calls of Relay.Reauthorize
	open          bool
	opened        bool
	stats         MirrorStats
	warned        time.Time // when warnLimit last logged
	confirm       confirmer
	relaySessions map[*relaySession]struct{} // sessions of the mirror's Relay
}

// MirrorStats are statistics of a Mirror. Sessions and the fields below it are
// counters.
type MirrorStats struct {
	Connected bool
	Names     int // with an answer
	Pending   int // without a first answer
	Index     int // names in the name index
	Sessions  uint64
	Events    uint64
	Refused   uint64 // lookups that failed at once, because too many names were pending
	Timeouts  uint64 // lookups without an answer in time
	Dropped   uint64 // events that were not valid or too old
}

// lookup has the entries for readers that take no lock.
type lookup struct {
	services table[string, entry]
	nodes    table[string, entry]
	addrs    table[netip.Addr, entry]
}

// value is the latest content of a subject. It is immutable.
type value struct {
	service *Service
	node    *Node
	address *Address
	token   Token
	changed uint64         // index of the last change, as far as it is known here
	asOf    time.Time      // when it was up to date
	session *serverSession // the session that keeps it up to date; nil if none does
}

// absent reports whether the name does not exist.
func (v *value) absent() bool { return v.service == nil && v.node == nil && v.address == nil }

// entry is a subject of a Mirror. The fields that readers need without a lock are
// atomic.
type entry struct {
	mirror     *Mirror
	subject    Subject
	value      atomic.Pointer[value] // nil before the first answer
	subscribed atomic.Bool           // has a subscription, or gets one with the next session
	used       atomic.Int64          // last lookup, in Unix seconds

	reserved bool          // its subscription counts in the budget; others end after the first answer
	removed  bool          // no longer in the mirror
	charged  bool          // counts in the budget's names and bytes, and is saved
	queued   bool          // in the outbox
	stop     bool          // the server still has a subscription that must be ended
	seq      uint64        // of its Ask in this session; 0 if there was none
	waiters  int           // lookups that wait for an answer
	pins     int           // users that need the subscription even if the name does not exist
	since    time.Time     // time of the first lookup
	changed  chan struct{} // closed by the next event; nil if nothing waits for it
	failed   error         // the error for waiting lookups after a removal
	parts    *Event        // received parts of a large event
	weight   int           // size of the parts

	relayed map[*relaySubscription]struct{} // subscriptions of the mirror's Relay
}

// NewMirror returns a Mirror without names.
func NewMirror(cfg MirrorConfig, deps MirrorDeps) (*Mirror, error) {
	if cfg.Datacenter == "" || cfg.Wait <= 0 || cfg.Heartbeat <= 0 || cfg.StaleAfter <= 0 || cfg.Idle <= 0 || cfg.Pending <= 0 || cfg.RetryMax <= 0 || cfg.Connect <= 0 {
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
	m.cache.mentioned = newNameSet()
	m.conn.m, m.conn.send, m.conn.single = m, make(chan struct{}, 1), map[*entry]struct{}{}
	m.life, m.end = context.WithCancel(context.Background())
	m.index.entry = &entry{mirror: m, subject: Subject{Kind: KindIndex}}
	m.index.entry.subscribed.Store(true)
	m.reach = reach{entry: &entry{mirror: m, subject: probeSubject()}, changed: make(chan struct{})}
	return m, nil
}

// Open loads the saved names and starts to connect. It does not wait for a server.
func (m *Mirror) Open(context.Context) error {
	m.mu.Lock()
	if m.opened {
		m.mu.Unlock()
		return fault.Newf(fault.Invalid, "bug: the view.Mirror of datacenter %s is already open", m.cfg.Datacenter)
	}
	m.opened, m.open = true, true
	excess := m.load()
	m.mu.Unlock()
	forget(excess)
	m.wg.Go(m.conn.run)
	m.wg.Go(m.sweep)
	return nil
}

// Close ends the session and all waiting lookups. Known names are still answered.
func (m *Mirror) Close() error {
	m.mu.Lock()
	m.open = false
	relayed := slices.Collect(maps.Keys(m.relaySessions))
	m.mu.Unlock()
	m.end()
	for _, s := range relayed {
		_ = s.Close() // always nil
	}
	m.wg.Wait()
	return nil
}

// load adds the saved names. All of them are stale.
func (m *Mirror) load() (excess []*entry) {
	// Even with a recent date, no server has confirmed them since the agent was
	// started.
	latest := time.Now().Add(-2 * m.cfg.StaleAfter)
	for _, r := range m.deps.Saved.Load(m.cfg.Datacenter) {
		v := r.value()
		if v == nil || m.entries[r.Subject] != nil {
			continue
		}
		if v.asOf.After(latest) {
			v.asOf = latest
		}
		e := m.add(r.Subject)
		delete(m.pending, e)
		e.used.Store(v.asOf.Unix())
		e.value.Store(v)
		m.cache.mentioned.add(r.Subject.hash())
		e.charged = true
		m.lookup.set(e, true)
		if m.last == nil || v.asOf.After(m.last.asOf) {
			m.last = v
			if v.token.Cluster != m.floor.Cluster {
				m.floor = v.token
			}
		}
		if v.token.Cluster == m.floor.Cluster {
			m.floor.raise(v.token)
		}
		excess = append(excess, m.deps.Budget.charge(e, v.weight())...)
	}
	return excess
}

// Service returns a service; an empty datacenter is the mirror's own.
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
			return nil, m.freshness(), err
		}
		now = time.Now()
	}
	return v.service, v.state(now, m.cfg.StaleAfter), nil
}

// Node returns a node; an empty datacenter is the mirror's own.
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
	return v.node, v.state(now, m.cfg.StaleAfter), nil
}

// Address returns the nodes and instances with an IP address.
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
	return v.address, v.state(now, m.cfg.StaleAfter), nil
}

// State returns how up to date the datacenter's answers are. The error is ErrNotReady
// before the first contact with a server.
func (m *Mirror) State(_ context.Context, datacenter string) (State, error) {
	if err := m.own(datacenter); err != nil {
		return State{}, err
	}
	st := m.freshness()
	if st == (State{Stale: true}) {
		return st, ErrNotReady
	}
	return st, nil
}

// freshness returns the state of the latest confirmation by a server. Before the first
// one only Stale is set.
func (m *Mirror) freshness() State {
	m.mu.Lock()
	defer m.mu.Unlock()
	if session := m.conn.session.Load(); session != nil && session.beat.Load() != nil {
		h := value{session: session}
		return h.state(time.Now(), m.cfg.StaleAfter)
	}
	if m.last == nil {
		return State{Stale: true}
	}
	return m.last.state(time.Now(), m.cfg.StaleAfter)
}

func (m *Mirror) own(datacenter string) error {
	if datacenter == "" || datacenter == m.cfg.Datacenter || catalog.EqualFold(datacenter, m.cfg.Datacenter) {
		return nil
	}
	return fault.Newf(fault.NotFound, "no datacenter %q is known here: \"consul catalog datacenters\" lists the known ones", datacenter)
}

// answer returns the value of an entry with a subscription, or nil.
func (e *entry) answer(now time.Time) *value {
	if e == nil || !e.subscribed.Load() {
		return nil
	}
	v := e.value.Load()
	if v != nil {
		e.touch(now)
	}
	return v
}

// touch records that the entry is in use. It stores the time only once per second,
// because each store slows down readers on other CPUs.
func (e *entry) touch(now time.Time) {
	if s := now.Unix(); e.used.Load() != s {
		e.used.Store(s)
	}
}

// state returns how up to date the value is. While a session keeps it up to date, and
// after the end of that session, the session's last heartbeat counts.
func (v *value) state(now time.Time, limit time.Duration) State {
	asOf, index := v.asOf, v.token.Index
	var session uint64
	from := ""
	if v.session != nil {
		session, from = v.session.id, v.session.peer
		if b := v.session.beat.Load(); b != nil {
			if b.asOf.After(asOf) {
				asOf = b.asOf
			}
			if v.token == (Token{}) || b.token.sameLife(v.token) {
				index = max(index, b.token.Index)
			}
		}
	}
	age := max(0, now.Sub(asOf))
	return State{Index: index, Age: age, Stale: age > limit, Session: session, From: from}
}

// resume returns the position from which a subscription can continue.
func (v *value) resume() Token {
	if v == nil {
		return Token{}
	}
	t := v.token
	if v.session != nil {
		if b := v.session.beat.Load(); b != nil && b.token.sameLife(t) {
			t.Index = max(t.Index, b.token.Index)
		}
	}
	return t
}

// Stats returns the present statistics.
func (m *Mirror) Stats() MirrorStats {
	m.mu.Lock()
	defer m.mu.Unlock()
	st := m.stats
	st.Connected = m.conn.session.Load() != nil
	st.Names, st.Pending, st.Index = len(m.entries)-len(m.pending), len(m.pending), m.index.hashes.len()
	return st
}

// errUnknown returns the error for a name without an answer. It is an ErrNotReady.
func (c *MirrorConfig) errUnknown(s Subject, why string) error {
	return fmt.Errorf("%s of datacenter %s is not known yet, %s: %w", s, c.Datacenter, why, ErrNotReady)
}

// jitter returns a random time between d/2 and d.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }
