package view

import (
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/changefeed"
)

const (
	// restoreWait is how long a mirror keeps serving a lost cluster's names that are missing from its
	// replacement. It gives the operator time to restore a snapshot.
	restoreWait = time.Hour
	// resyncWait is how long a lost cluster's names are kept after a restore, while agents
	// re-register the services that are newer than the snapshot.
	resyncWait = 10 * time.Second
)

var errKept = fault.Newf(fault.Unavailable, "the remote datacenter is a new cluster that lacks names of the former one; subscribe again")

// history is the cluster and epoch of the latest event. The mirror's mu guards it.
type history struct {
	position Position
	until    time.Time // when to stop serving names inherited from a previous cluster
	kept     bool      // whether any inherited entry is being served
}

// noteHistory records the cluster and epoch of an event. mu is held.
func (m *Mirror) noteHistory(t Position) {
	h := &m.history
	if t == (Position{}) || t.sameLife(h.position) {
		return
	}
	replaced := h.position != Position{}
	h.position, h.until = t, time.Now().Add(restoreWait)
	switch {
	case t.Epoch == changefeed.EpochAccepted:
		h.until = time.Now()
	case t.Epoch > 0:
		h.until = time.Now().Add(resyncWait)
	}
	m.noteFullHistory()
	if !replaced {
		return
	}
	m.reach.reached, m.reach.wanted = 0, 0 // indexes restart in a new cluster or epoch
	if m.deps.Replaced != nil {
		m.deps.Replaced()
	}
}

// inherited reports whether e, which may be nil, holds content from a previous cluster. The
// caller holds m.mu.
func (m *Mirror) inherited(e *entry) bool {
	if e == nil {
		return false
	}
	v := e.value.Load()
	return v != nil && !v.absent() && m.history.position.Cluster != "" && v.position.Cluster != m.history.position.Cluster
}

// lacks reports whether v has nothing of what old has. The resolver alone does not count, because a new cluster copies it
// from the primary datacenter.
func (v *value) lacks(old *value) bool {
	if v.service == nil || old == nil || old.service == nil {
		return v.absent()
	}
	return len(v.service.Instances) == 0 && len(old.service.Instances) > 0
}

// mustKeep reports whether to keep serving e even if the servers do not know its name, because
// they replaced a lost cluster and may not have its data yet. The caller holds m.mu.
func (m *Mirror) mustKeep(e *entry) bool {
	return m.inherited(e) && time.Now().Before(m.history.until)
}

// Cluster returns the servers' raft cluster ID, or "" if no server has been reached yet.
func (m *Mirror) Cluster() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.history.position.Cluster
}

// AwaitsRestore reports whether the servers may have replaced the given cluster without restoring
// its data yet. It assumes so until the current session has reported its cluster ID.
func (m *Mirror) AwaitsRestore(cluster string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	session := m.conn.session.Load()
	unknown := session == nil || session.beat.Load() == nil
	return cluster != "" && (unknown || cluster != m.history.position.Cluster && time.Now().Before(m.history.until))
}

// noteAccepted records that a cluster has accepted the token.
func (m *Mirror) noteAccepted(cluster string) {
	if known := m.acceptedBy.Load(); cluster != "" && (known == nil || *known != cluster) {
		m.acceptedBy.Store(new(cluster))
	}
}

// awaitsToken reports whether the servers may have replaced the cluster that last accepted the token. Their refusal
// is then no revocation.
func (m *Mirror) awaitsToken() bool {
	accepted := m.acceptedBy.Load()
	return accepted != nil && *accepted != m.sessionCluster()
}

// keep serves an inherited entry's stale value to the lookups waiting on it. The caller holds m.mu.
func (m *Mirror) keep(e *entry) {
	if !m.history.kept {
		m.history.kept = true
		m.sweepSoon()
		m.deps.Logger.Warn(
			"the servers are a new cluster that lacks services or nodes of the former one; they are answered as stale for now. "+
				"Restore a snapshot (docs/backup.md), or run \"consul federation accept\" if none will come",
			zap.String("datacenter", m.cfg.Datacenter), zap.Stringer("example", e.subject))
	}
	same := *e.value.Load() // copy, because waiters detect an answer by a change of pointer
	e.value.Store(&same)
	e.wake()
	for sub := range e.relayed {
		if sub.unconfirmed { // it will never be confirmed; in a new session it holds up no heartbeat
			sub.session.failed = errKept
			sub.session.wake()
		}
	}
}

// sweepKept resubscribes to inherited entries once their grace period has expired. The caller
// holds m.mu.
func (m *Mirror) sweepKept(now time.Time) {
	if !m.history.kept || now.Before(m.history.until) {
		return
	}
	m.history.kept = false
	for _, e := range m.entries {
		if m.inherited(e) && e.subscribed.Load() {
			m.history.kept = true // keep sweeping until the server answers
			m.conn.resubscribe(e)
		}
	}
}
