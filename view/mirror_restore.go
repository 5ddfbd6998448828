package view

import (
	"time"

	"go.uber.org/zap"
)

const (
	// restoreWait is how long a mirror keeps the names of a lost cluster that its
	// successor lacks. It is the time that an operator has to restore a snapshot.
	restoreWait = time.Hour
	// resyncWait is how long it keeps them after the restore, while the agents register
	// the services that are newer than the snapshot.
	resyncWait = 10 * time.Second
)

// history is the cluster and epoch of the latest event. The mirror's mu guards it.
type history struct {
	token Token
	until time.Time // names of other clusters are kept until then
	kept  bool      // some entry is kept
}

// noteHistory records the cluster and epoch of an event. mu is held.
func (m *Mirror) noteHistory(t Token) {
	h := &m.history
	if t == (Token{}) || t.sameLife(h.token) {
		return
	}
	replaced := h.token != Token{}
	h.token, h.until = t, time.Now().Add(restoreWait)
	if t.Epoch > 0 {
		h.until = time.Now().Add(resyncWait)
	}
	if !replaced {
		return
	}
	m.reach.reached, m.reach.wanted = 0, 0 // indexes begin again
	if m.deps.Replaced != nil {
		m.deps.Replaced()
	}
}

// inherited reports whether an entry, which may be nil, has content of another cluster
// than the present one. mu is held.
func (m *Mirror) inherited(e *entry) bool {
	if e == nil {
		return false
	}
	v := e.value.Load()
	return v != nil && !v.absent() && m.history.token.Cluster != "" && v.token.Cluster != m.history.token.Cluster
}

// mustKeep reports whether an entry is answered although the servers lack its name:
// they have replaced a lost cluster, and do not have its data yet. mu is held.
func (m *Mirror) mustKeep(e *entry) bool {
	return m.inherited(e) && time.Now().Before(m.history.until)
}

// Cluster returns the ID of the servers' raft cluster, "" before the first contact.
func (m *Mirror) Cluster() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.history.token.Cluster
}

// AwaitsRestore reports whether the servers may have replaced a cluster and lack its
// data. That is possible whenever no server has told its cluster in the present session.
func (m *Mirror) AwaitsRestore(cluster string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	session := m.conn.session.Load()
	unknown := session == nil || session.beat.Load() == nil
	return cluster != "" && (unknown || cluster != m.history.token.Cluster && time.Now().Before(m.history.until))
}

// keep answers the lookups that wait for an inherited entry with its stale value. mu is
// held.
func (m *Mirror) keep(e *entry) {
	if !m.history.kept {
		m.history.kept = true
		m.sweepSoon()
		m.deps.Logger.Warn("the servers are a new cluster that lacks services or nodes of the former one; they are answered as stale for now. Restore a snapshot: see docs/backup.md",
			zap.String("datacenter", m.cfg.Datacenter), zap.Stringer("example", e.subject))
	}
	same := *e.value.Load() // lookups wait for another pointer
	e.value.Store(&same)
	e.wake()
}

// sweepKept asks again for the kept entries when their time is over. mu is held.
func (m *Mirror) sweepKept(now time.Time) {
	if !m.history.kept || now.Before(m.history.until) {
		return
	}
	m.history.kept = false
	for _, e := range m.entries {
		if m.inherited(e) && e.subscribed.Load() {
			m.history.kept = true // until the server has answered
			m.conn.resubscribe(e)
		}
	}
}
