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
	"consul.internal/internal/notify"
	"consul.internal/model/ca"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// maxLeaves limits the leaves cached per agent. At the limit, the least recently read is evicted.
const maxLeaves = 4096

type Config struct {
	Disabled   bool
	Datacenter string
	Dir        string // where certificates are saved; "" keeps them in memory only
	// Agent is the node name for the agent's own certificate. If empty, none is requested.
	Agent    string
	DNSNames []string // DNS SANs for the agent's certificate
	IPs      []net.IP
}

type Deps struct {
	Caller rpc.Caller
	// Enroll calls the servers without a client certificate. It is required if Config.Agent is set.
	Enroll rpc.Caller
	// Peers returns the other servers when this agent is itself a server.
	Peers func() []rpc.Caller
	// AgentToken returns the token for the agent's certificate; required with Config.Agent.
	AgentToken func() string
	// Permit returns an error unless token has service:write on service. verified is true if the answer came from the servers
	// rather than from the ACL down policy. Permit is nil if ACLs are disabled.
	Permit    func(ctx context.Context, service, token string) (verified bool, err error)
	Log       *zap.Logger
	WriteFile func(path string, data []byte) error // optional; nil uses package durable
}

// Manager caches an agent's CA roots and renews its leaf certificates.
type Manager struct {
	cfg  Config
	deps Deps

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	saving sync.Mutex // serializes writes of the roots file; acquired before mu
	saved  *Roots

	mu       sync.Mutex
	roots    source[Roots]
	watching bool
	// offered holds roots from an unrelated CA. They are trusted only once that CA has signed a leaf.
	offered   *ca.Roots
	entries   map[ca.ID]*entry // keys omit the trust domain and datacenter
	lastIndex uint64           // highest index assigned to any leaf
	ahead     time.Duration    // how far the local clock is ahead of a server's; 0 while the clocks agree
}

// source is a value that a goroutine fetches and readers wait for. Manager.mu guards it.
type source[T any] struct {
	value    *T
	err      error         // error from the last attempt
	attempts int           // number of completed attempts
	changed  chan struct{} // closed and replaced after each attempt
	wake     chan struct{} // wakes the fetching goroutine early
}

func newSource[T any]() source[T] {
	return source[T]{changed: make(chan struct{}), wake: make(chan struct{}, 1)}
}

// finish records the result of an attempt and wakes all waiting readers.
func (s *source[T]) finish(err error) {
	s.err = err
	s.attempts++
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *source[T]) wakeUp() {
	notify.Signal(s.wake)
}

// New returns an empty Manager. Call Open to load the saved certificates.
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

// Close stops all renewals and waits for their goroutines to exit.
func (m *Manager) Close() error {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.wg.Wait()
	return nil
}

var errClosed = fault.Newf(fault.Unavailable, "the agent is shutting down and hands out no certificates")

// wait unlocks m.mu, blocks until c is ready, ctx is done or m is closed, and then relocks m.mu.
func (m *Manager) wait(ctx context.Context, c <-chan struct{}) {
	m.mu.Unlock()
	defer m.mu.Lock()
	select {
	case <-c:
	case <-ctx.Done():
	case <-m.ctx.Done():
	}
}

// pause is like wait, but times out after d.
func (m *Manager) pause(d time.Duration, c <-chan struct{}) {
	ctx, cancel := context.WithTimeout(m.ctx, d)
	defer cancel()
	m.wait(ctx, c)
}

// Leaf returns a valid certificate for service, provided that token has service:write (see grant). If the certificate's index
// equals after, Leaf blocks until the certificate is replaced or ctx is done.
func (m *Manager) Leaf(ctx context.Context, service, token string, after uint64) (*Leaf, error) {
	return m.leaf(ctx, service, token, after, true)
}

// UncheckedLeaf is like Leaf, but does not check whether token may read the certificate; the caller must authorize the request. The
// token is used only for signing requests.
func (m *Manager) UncheckedLeaf(ctx context.Context, service, token string, after uint64) (*Leaf, error) {
	return m.leaf(ctx, service, token, after, false)
}

func (m *Manager) leaf(ctx context.Context, service, token string, after uint64, check bool) (*Leaf, error) {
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
			l := e.value
			if check {
				if err := m.admit(ctx, e, l, token); err != nil {
					return nil, err
				}
			}
			return l, nil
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

// IssuedTo reports whether the service's current certificate was obtained with token and no
// server has denied a renewal since.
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

// RetryAgent skips any pending backoff and requests the agent's own certificate again. Call it
// when the agent's token or server list changes.
func (m *Manager) RetryAgent() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[ca.ID{Agent: m.cfg.Agent}]; e != nil && (e.err != nil || !m.usable(e.value)) {
		e.demanded = true
		e.wakeUp()
	}
}

// Lifetimes returns each leaf's validity period and last renewal error, sorted by kind and name.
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

// usable reports whether l is non-nil, unexpired and under a trusted root. m.mu must be held.
func (m *Manager) usable(l *Leaf) bool {
	return l != nil && time.Now().Add(-m.ahead).Before(l.TLS.Leaf.NotAfter) &&
		(m.roots.value == nil || m.roots.value.Position(l.rootID) >= 0)
}

// add creates an entry and starts its renewal goroutine. m.mu must be held.
func (m *Manager) add(id ca.ID) *entry {
	e := &entry{source: newSource[Leaf](), id: id, readers: map[string]int{}, grants: map[string]*grant{}}
	m.entries[id] = e
	if m.ctx.Err() == nil {
		m.wg.Go(func() { m.keep(e) })
	}
	m.startWatch()
	return e
}

// makeRoom evicts the least recently read idle leaf if the cache is full. m.mu must be held.
func (m *Manager) makeRoom() error {
	if len(m.entries) < maxLeaves {
		return nil
	}
	idle := slices.DeleteFunc(slices.Collect(maps.Values(m.entries)), func(e *entry) bool { return e.wanted() || e.trying != nil })
	if len(idle) == 0 {
		return fault.Newf(fault.RateLimited,
			"clients wait for the certificates of %d services at this agent, which is the limit", maxLeaves)
	}
	m.remove(slices.MinFunc(idle, func(a, b *entry) int { return a.lastRead.Compare(b.lastRead) }))
	return nil
}
