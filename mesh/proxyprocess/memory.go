package proxyprocess

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/mesh/proxy"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/steer"
	"consul.internal/view"
)

// idleTime is how long an unused cache entry stays subscribed. It matches the idle time of the agent's views.
const idleTime = 10 * time.Minute

var errAway = fault.Newf(fault.Unavailable, "the agent is away, and the proxy has not requested this before; see: systemctl status consul")

// memory caches the agent's latest answers, and subscribes to missing keys on demand.
type memory struct {
	changed func(key) // called after an answer has changed; it must not block
	contact contact

	mu        sync.RWMutex
	entries   map[key]*entry
	agent     *session  // nil while disconnected from the agent
	connected time.Time // when agent was set
}

type entry struct {
	value   atomic.Pointer[value] // nil until the first answer
	arrived chan struct{}         // closed by the first answer
	used    atomic.Bool           // read since the last call of forget

	// previous holds the instances of the last answer received, even if put discarded that answer. It is the base for delta
	// decoding.
	previous []*catalog.Instance
}

// value is an answer in the form that the proxy uses.
type value struct {
	*answer
	err      error
	service  *view.Service
	identity proxy.Identity
	asked    time.Time // start of the agent session that delivered the answer
	// kept is when the answer was last confirmed. It is set only while a restarted agent is still loading and cannot replace the
	// answer.
	kept time.Time
}

func valueOf(a *answer) *value {
	v := &value{answer: a, err: a.Err.err()}
	if a.Found {
		v.service = view.NewEndpoints(a.Name, a.Instances, a.Mesh)
	}
	if a.Key.Sidecar != "" && v.err == nil {
		v.identity, v.err = identityOf(a)
	}
	return v
}

func identityOf(a *answer) (proxy.Identity, error) {
	if len(a.Chain) == 0 || a.Roots == nil {
		return proxy.Identity{}, errors.New("the agent has sent no certificate")
	}
	leaf, leafErr := x509.ParseCertificate(a.Chain[0])
	private, keyErr := x509.ParsePKCS8PrivateKey(a.PrivateKey)
	return proxy.Identity{
		Leaf: &tls.Certificate{Certificate: a.Chain, PrivateKey: private, Leaf: leaf}, Roots: a.Roots.CertPool(), TrustDomain: a.Roots.TrustDomain,
	}, errors.Join(leafErr, keyErr)
}

// get returns the value for k. If there is none yet, it waits for the agent's answer.
func (m *memory) get(ctx context.Context, k key) (*value, error) {
	m.mu.RLock()
	e, agent := m.entries[k], m.agent
	m.mu.RUnlock()
	if e == nil {
		var added bool
		if e, agent, added = m.add(k); e == nil {
			return nil, fmt.Errorf("the proxy is watching %d names, which is its limit; unused ones are dropped after %v", maxKeys, idleTime)
		}
		if added && agent != nil {
			_ = agent.send(message{Want: &k})
		}
	}
	if !e.used.Load() {
		e.used.Store(true)
	}
	if v := e.value.Load(); v != nil {
		return v, nil
	}
	if agent == nil {
		return nil, errAway
	}
	select {
	case <-e.arrived:
		return e.value.Load(), nil
	case <-agent.life.Done():
		return nil, errAway
	case <-ctx.Done():
		return nil, fault.Newf(fault.Unavailable, "the agent has not sent the %s yet: %w", k, ctx.Err())
	}
}

func (k key) String() string {
	if k.Sidecar != "" {
		return "certificate of " + k.Sidecar
	}
	return k.Subject.String()
}

// add returns the entry for k, creating it if the cache has room. If added is true, the caller must subscribe to k on the returned
// session, which is nil while disconnected.
func (m *memory) add(k key) (_ *entry, agent *session, added bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if added = m.entries[k] == nil && len(m.entries) < maxKeys; added {
		m.entries[k] = &entry{arrived: make(chan struct{})}
	}
	return m.entries[k], m.agent, added
}

// put stores an answer from the agent. It reports false if the answer is malformed. It must not be called concurrently.
func (m *memory) put(a *answer) bool {
	m.mu.RLock()
	e, connected := m.entries[a.Key], m.connected
	m.mu.RUnlock()
	if e == nil {
		return true
	}
	if !a.complete(e.previous) {
		return false
	}
	e.previous, a.Kept = a.Instances, nil
	old := e.value.Load()
	if old != nil && (reflect.DeepEqual(old.answer, a) || (a.Loading && old.err == nil)) {
		same := *old
		if !a.Loading {
			same.asked, same.kept = connected, time.Time{}
		} else if same.kept.IsZero() {
			same.kept = m.confirmed(old)
		}
		e.value.Store(&same)
		return true
	}
	v := valueOf(a)
	v.asked = connected
	if e.value.Store(v); old == nil {
		close(e.arrived)
	}
	m.changed(a.Key)
	return true
}

// connect sets the session to the agent; nil means disconnected. It returns the keys that the caller must subscribe to on s.
func (m *memory) connect(s *session) (all []key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.agent, m.connected = s, m.contact.clock.Now()
	for k := range m.entries {
		all = append(all, k)
	}
	return all
}

func (m *memory) session() *session {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.agent
}

// forget drops and unsubscribes from the entries that were not read since the previous call.
func (m *memory) forget(s *session) {
	m.mu.Lock()
	defer m.mu.Unlock() // held while sending, so that no Want for the same key overtakes the Drop
	for k, e := range m.entries {
		if !e.used.Swap(false) {
			delete(m.entries, k)
			_ = s.send(message{Drop: &k})
		}
	}
}

// answers returns all cached answers, to be passed to restore in the next process.
func (m *memory) answers() (all []*answer) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, e := range m.entries {
		if v := e.value.Load(); v != nil {
			aged := *v.answer
			aged.State = m.state(v)
			all = append(all, &aged)
		}
	}
	return all
}

func (m *memory) restore(all []*answer) {
	for _, a := range all {
		m.add(a.Key)
		m.put(a)
	}
}

// confirmed returns the last time at which v was known to match the agent's data.
func (m *memory) confirmed(v *value) time.Time {
	last := m.contact.last()
	switch {
	case !v.kept.IsZero():
		return v.kept
	case v.asked.After(last):
		return v.asked
	}
	return last
}

// state returns v's State. If the agent has not confirmed v within steer.StaleAfter, the result is marked stale and its age
// includes that gap.
func (m *memory) state(v *value) view.State {
	st := v.State
	if silence := m.contact.clock.Since(m.confirmed(v)); silence > steer.StaleAfter {
		st.Stale, st.Age = true, st.Age+silence
	}
	return st
}

// Endpoints implements proxy.AgentSource.Names.
func (m *memory) Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error) {
	v, err := m.get(ctx, key{Datacenter: datacenter, Subject: view.EndpointsSubject(service)})
	if err != nil {
		return nil, view.State{}, err
	}
	return v.service, m.state(v), v.err
}

// Document implements proxy.AgentSource.Names.
func (m *memory) Document(ctx context.Context, datacenter string, s view.Subject) (*changefeed.Document, view.State, error) {
	v, err := m.get(ctx, key{Datacenter: datacenter, Subject: s})
	if err != nil {
		return nil, view.State{}, err
	}
	return v.Document, m.state(v), v.err
}

// source implements proxy.Source for a Process. Its methods receive a sidecar ID in place of an ACL token, because tokens stay in
// the agent.
type source struct {
	*proxy.AgentSource // reads from the memory cache below
	memory             *memory
}

func (s source) Identity(ctx context.Context, service, sidecar string) (proxy.Identity, error) {
	v, err := s.memory.get(ctx, key{Sidecar: sidecar, Subject: view.Subject{Name: service}})
	switch {
	case err != nil:
		return proxy.Identity{}, err
	case v.err == nil && time.Now().After(v.identity.Leaf.Leaf.NotAfter):
		return proxy.Identity{}, errors.New("its certificate has expired, and the agent has sent no other; see: systemctl status consul")
	}
	return v.identity, v.err
}

func (s source) Query(ctx context.Context, datacenter, name, sidecar string) (out proxy.Result, err error) {
	agent := s.memory.session()
	if agent == nil {
		return out, errAway
	}
	err = agent.call(ctx, methodQuery, query{datacenter, name, sidecar}, &out)
	return out, err
}
