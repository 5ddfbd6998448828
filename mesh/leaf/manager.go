package leaf

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"consul.internal/mesh/ca"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// maxLeaves bounds the leaves of an agent. Beyond it, the one that was read least recently goes.
const maxLeaves = 4096

// Config configures a Manager.
type Config struct {
	Disabled   bool
	Datacenter string
	Dir        string // "" keeps everything in memory only
	// Agent is the node name for the agent's own certificate; "" asks for none.
	Agent    string
	DNSNames []string // of the agent's certificate
	IPs      []net.IP
}

// Deps are the components that a Manager uses.
type Deps struct {
	Caller rpc.Caller
	// Enroll reaches the servers without a certificate; required with Config.Agent.
	Enroll rpc.Caller
	// Peers returns the other servers, if this agent is one; optional.
	Peers func() []rpc.Caller
	// AgentToken returns the token for the agent's certificate; required with Config.Agent.
	AgentToken func() string
	Log        *zap.Logger
	WriteFile  func(path string, data []byte) error // optional; nil uses package durable
}

// Manager has the roots and leaves of an agent.
type Manager struct {
	cfg  Config
	deps Deps

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	saving sync.Mutex // orders the writes of the roots; taken before mu
	saved  *Roots

	mu        sync.Mutex
	roots     source[Roots]
	following bool
	// offered are roots of another authority, which is trusted once it has signed a leaf.
	offered   *ca.Roots
	entries   map[ca.ID]*entry // without trust domain and datacenter
	lastIndex uint64           // of any leaf
	ahead     time.Duration    // of this machine's clock, if a server has refused it
}

// source is a value that a goroutine fetches and readers wait for. Manager.mu guards it.
type source[T any] struct {
	value    *T
	err      error         // of the last attempt
	attempts int           // finished ones
	changed  chan struct{} // closed and replaced after each attempt
	wake     chan struct{} // ends the goroutine's pause
}

func newSource[T any]() source[T] {
	return source[T]{changed: make(chan struct{}), wake: make(chan struct{}, 1)}
}

// finish ends an attempt.
func (s *source[T]) finish(err error) {
	s.err = err
	s.attempts++
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *source[T]) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// New returns a Manager. Open loads its files.
func New(cfg Config, deps Deps) *Manager {
	if deps.WriteFile == nil {
		deps.WriteFile = durable.WriteFile
	}
	m := &Manager{cfg: cfg, deps: deps, roots: newSource[Roots](), entries: map[ca.ID]*entry{}}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Open loads the saved certificates and starts to renew them. A damaged file is logged and
// replaced.
func (m *Manager) Open(context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cfg.Disabled && m.cfg.Agent == "" {
		return nil
	}
	m.load()
	if id := (ca.ID{Agent: m.cfg.Agent}); id.Agent != "" && m.entries[id] == nil {
		m.add(id)
	}
	return nil
}

// Close ends all renewals and waits.
func (m *Manager) Close() error {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.wg.Wait()
	return nil
}

var errClosed = fault.Newf(fault.Unavailable, "the agent is shutting down and hands out no certificates")

// wait releases mu until c is ready, or ctx or the manager has ended.
func (m *Manager) wait(ctx context.Context, c <-chan struct{}) {
	m.mu.Unlock()
	defer m.mu.Lock()
	select {
	case <-c:
	case <-ctx.Done():
	case <-m.ctx.Done():
	}
}

// pause is wait for at most d.
func (m *Manager) pause(d time.Duration, c <-chan struct{}) {
	ctx, cancel := context.WithTimeout(m.ctx, d)
	defer cancel()
	m.wait(ctx, c)
}

// Leaf returns a valid certificate of a service. If its index is after, Leaf waits for the next
// one or for the end of ctx. The token is used for signing requests. It is not checked for a
// certificate that the agent has: the caller must authorize the reader.
func (m *Manager) Leaf(ctx context.Context, service, token string, after uint64) (*Leaf, error) {
	if m.cfg.Disabled {
		return nil, ca.Disabled()
	}
	if err := ca.CheckName(service); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	id := ca.ID{Service: service}
	e := m.entries[id]
	if e == nil {
		if err := m.makeRoom(); err != nil {
			return nil, err
		}
		e = m.add(id)
	}
	defer e.read(token)()
	for needed := 0; ; m.wait(ctx, e.changed) {
		usable := m.usable(e.value)
		switch {
		case usable && (e.value.Index != after || ctx.Err() != nil):
			return e.value, nil
		case m.ctx.Err() != nil:
			return nil, errClosed
		case usable:
			needed = 0
		case ctx.Err() != nil:
			return nil, fault.Newf(fault.Unavailable, "service %q has no certificate yet: %w", service, cmp.Or(e.err, context.Cause(ctx)))
		case needed > 0 && e.attempts >= needed && e.err != nil:
			return nil, e.err
		case e.attempts >= needed:
			needed = e.demand(token)
		}
	}
}

// IssuedTo reports whether a server has signed the service's present certificate for a token,
// and none has refused a renewal since.
func (m *Manager) IssuedTo(service, token string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[ca.ID{Service: service}]
	return e != nil && e.value != nil && !e.denied && e.value.issuedTo(token)
}

// Agent returns the agent's own certificate, or nil while it has no valid one.
func (m *Manager) Agent() *Leaf {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[ca.ID{Agent: m.cfg.Agent}]; e != nil && m.usable(e.value) {
		return e.value
	}
	return nil
}

// RetryAgent ends the backoff of the agent's own certificate, after a change of its token or
// its servers.
func (m *Manager) RetryAgent() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[ca.ID{Agent: m.cfg.Agent}]; e != nil && (e.err != nil || !m.usable(e.value)) {
		e.demanded = true
		e.wakeUp()
	}
}

// Lifetimes lists the leaves.
func (m *Manager) Lifetimes() []ca.Lifetime {
	m.mu.Lock()
	defer m.mu.Unlock()
	var list []ca.Lifetime
	for _, e := range m.entries {
		l := ca.Lifetime{Kind: e.kind(), Name: e.name()}
		if e.value != nil {
			l.NotBefore, l.NotAfter = e.value.TLS.Leaf.NotBefore, e.value.TLS.Leaf.NotAfter
		}
		if e.err != nil {
			l.Error = e.err.Error()
		}
		if e.value != nil || e.err != nil {
			list = append(list, l)
		}
	}
	slices.SortFunc(list, func(a, b ca.Lifetime) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name)) })
	return list
}

// usable reports whether peers accept a leaf, which may be nil. mu is held.
func (m *Manager) usable(l *Leaf) bool {
	return l != nil && time.Now().Add(-m.ahead).Before(l.TLS.Leaf.NotAfter) && (m.roots.value == nil || m.roots.value.Position(l.rootID) >= 0)
}

// add creates an entry and starts its goroutine. mu is held.
func (m *Manager) add(id ca.ID) *entry {
	e := &entry{source: newSource[Leaf](), id: id, readers: map[string]int{}}
	m.entries[id] = e
	if m.ctx.Err() == nil {
		m.wg.Go(func() { m.keep(e) })
	}
	m.follow()
	return e
}

// makeRoom removes a leaf if there are too many. mu is held.
func (m *Manager) makeRoom() error {
	if len(m.entries) < maxLeaves {
		return nil
	}
	idle := slices.DeleteFunc(slices.Collect(maps.Values(m.entries)), func(e *entry) bool { return e.wanted() || e.trying != nil })
	if len(idle) == 0 {
		return fault.Newf(fault.RateLimited, "clients wait for the certificates of %d services at this agent, which is the limit", maxLeaves)
	}
	m.remove(slices.MinFunc(idle, func(a, b *entry) int { return a.lastRead.Compare(b.lastRead) }))
	return nil
}
