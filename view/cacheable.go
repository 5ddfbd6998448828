package view

import (
	"hash/maphash"
	"slices"
	"time"
)

// Cacheable is a view whose answers can be cached. It reports changes, and none of its methods
// block.
type Cacheable interface {
	// Validity reports which cached answers for a datacenter are still valid; "" means the local datacenter.
	Validity(datacenter string) Validity
	// Lacks reports whether the case-folded service or node name is known not to exist. For a node, true also means that no node
	// name is a subdomain of name. A false result is inconclusive and requires a full lookup.
	Lacks(datacenter string, k Kind, name []byte) bool
	// OnChange registers a callback that runs after the data of a Subject change, but before the change counts as applied. The
	// callback must not block or call into the view.
	OnChange(changed func(datacenter string, s Subject))
}

// localSession is a Local's initial session ID. Each filter change increments the ID.
const localSession = 1

// listeners is a copy-on-write list of change callbacks.
type listeners []func(Subject)

func (l listeners) with(changed func(Subject)) listeners { return append(slices.Clone(l), changed) }

func (l listeners) notify(k Kind, name string) {
	for _, changed := range l {
		changed(Subject{k, name})
	}
}

// nameHashes holds hashes of a Directory's names, for lock-free checks that a name is absent.
type nameHashes struct {
	seed            maphash.Seed
	services, nodes *nameSet
	parents         *nameSet // parent names of dotted node names
}

func newKnown() nameHashes {
	return nameHashes{maphash.MakeSeed(), newNameSet(), newNameSet(), newNameSet()}
}

func (n *nameHashes) hash(name string) uint64 { return maphash.String(n.seed, name) }

func (n *nameHashes) set(kind Kind) *nameSet {
	switch kind {
	case KindService:
		return n.services
	case KindNode:
		return n.nodes
	}
	return nil
}

func (n *nameHashes) add(kind Kind, name string) {
	if s := n.set(kind); s != nil {
		s.add(n.hash(name))
	}
}

func (n *nameHashes) remove(kind Kind, name string) {
	if s := n.set(kind); s != nil {
		s.remove(n.hash(name))
	}
}

// lacks reports whether a name is known not to exist.
func (n *nameHashes) lacks(kind Kind, name []byte) bool {
	s := n.set(kind)
	if s == nil {
		return false
	}
	hash := maphash.Bytes(n.seed, name)
	return !s.has(hash) && (kind != KindNode || !n.parents.has(hash))
}

// OnChange registers a function that is called after each change of a Subject, such as a service or a node.
func (d *Directory) OnChange(changed func(Subject)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.listeners = d.listeners.with(changed)
}

func (l *Local) Validity(datacenter string) Validity {
	lf := l.currentFilter()
	st, err := l.state(datacenter, lf.session)
	if err != nil || lf.err != nil {
		return Validity{Index: st.Index, source: lf.session}
	}
	return Validity{Index: st.Index, Session: st.Session, Stale: st.Stale, source: lf.session, age: st.Age, staleAfter: l.staleAfter}
}

func (l *Local) Lacks(datacenter string, k Kind, name []byte) bool {
	return l.dir.Ready() && l.own(datacenter) && l.currentFilter().err == nil && l.dir.names.lacks(k, name)
}

func (l *Local) OnChange(changed func(datacenter string, s Subject)) {
	l.dir.OnChange(func(s Subject) { changed("", s) })
}

func (m *Mirror) Validity(datacenter string) Validity {
	if m.own(datacenter) != nil {
		return Validity{}
	}
	session, now := m.upstream.session.Load(), m.deps.Clock.Now()
	st := m.freshnessAt(now)
	v := Validity{
		Index: st.Index, Touch: m.cfg.Idle / touchesPerIdle, Stale: st.Stale,
		names: m.index.version.Load(), lost: m.judge.lostAt(now), age: st.Age, staleAfter: m.cfg.StaleAfter, lostAfter: m.cfg.LostAfter,
	}
	if session == nil {
		return v
	}
	v.source = session.id
	if !st.Stale && session.beat.Load() != nil {
		v.Session = session.id
	}
	return v
}

// touchesPerIdle is how many times per MirrorConfig.Idle a cache must repeat the lookup of a name that it serves. The mirror does
// not see cache hits, and would treat the name as idle or least recently used.
const touchesPerIdle = 10

func (m *Mirror) Lacks(datacenter string, k Kind, name []byte) bool {
	a := m.index.published.Load()
	if a == nil || a.proof.session == nil || a.proof.session != m.upstream.session.Load() {
		return false
	}
	if m.own(datacenter) != nil || m.full.former.Load() {
		return false
	}
	hash, now := hashOf(k, name), time.Now()
	if m.confirm.mayAsk(hash, now) {
		return false
	}
	if m.stateAt(a.proof, now).Stale || a.proof.resume().before(a.dropped) {
		return false
	}
	// A name's own entry takes precedence over the name index.
	if a.hashes.has(hash) || m.entries.mentioned.has(hash) {
		return false
	}
	isParent := k == KindNode && a.parents && a.hashes.has(hashOf(kindParent, name))
	return !isParent
}

func (m *Mirror) OnChange(changed func(datacenter string, s Subject)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.entries.listeners = m.entries.listeners.with(func(s Subject) { changed("", s) })
}
